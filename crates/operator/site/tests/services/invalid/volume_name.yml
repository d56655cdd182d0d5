plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {source: /data, target: /data, type: volume}
