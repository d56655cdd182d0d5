plugin: hive_services
services:
  hive-registry:
    image: nginx
    replicas: 1
