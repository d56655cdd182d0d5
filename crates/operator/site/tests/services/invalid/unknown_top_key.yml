plugin: hive_services
service:
  web: {image: nginx}
services: {}
