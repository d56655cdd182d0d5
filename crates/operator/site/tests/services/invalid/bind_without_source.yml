plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {target: /mem, type: bind}
