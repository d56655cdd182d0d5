plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {src: data, target: /data, type: volum}
