plugin: hive_services
services:
  web:
    image: nginx
    replicas: many
