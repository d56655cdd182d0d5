plugin: hive_services
services:
  web:
    image: nginx
    healthcheck: {test: [curl, localhost]}
