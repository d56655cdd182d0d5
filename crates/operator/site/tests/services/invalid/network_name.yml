plugin: hive_services
networks:
  'my lan':
services: {}
