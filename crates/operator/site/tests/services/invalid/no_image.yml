plugin: hive_services
services:
  web:
    replicas: 1
