plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {source: data, type: volume}
