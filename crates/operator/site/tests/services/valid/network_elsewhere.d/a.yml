plugin: hive_services
available_on: [production]
networks:
  backend:
services: {}
