plugin: hive_services
networks:
  lan:
