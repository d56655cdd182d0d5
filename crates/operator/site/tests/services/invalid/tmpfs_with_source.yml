plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {source: mem, target: /mem, type: tmpfs}
