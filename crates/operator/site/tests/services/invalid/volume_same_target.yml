plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {source: a1, target: /data, type: volume}
    - {source: b1, target: /data, type: volume}
