plugin: hive_services
services:
  web:
    image: [nginx]
