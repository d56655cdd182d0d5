plugin: hive_services
services:
  web:
    image: nginx
    ports: ["8000-8010:80"]
