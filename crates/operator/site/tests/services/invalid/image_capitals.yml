plugin: hive_services
services:
  web:
    image: registry:5000/Team/Web:1.0
