plugin: hive_services
services:
  db:
    image: db
    volumes:
    - {source: data, target: /data, type: volume, driver: local}
  copy:
    image: copy
    volumes:
    - {source: data, target: /data, type: volume, driver: other}
