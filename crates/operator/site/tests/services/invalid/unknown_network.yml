plugin: hive_services
networks:
  backend:
services:
  web:
    image: nginx
    networks: [backnd, hive_default_netwrk]
