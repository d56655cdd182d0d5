plugin: hive_services
services:
  my.service:
    image: nginx
    replicas: 1
