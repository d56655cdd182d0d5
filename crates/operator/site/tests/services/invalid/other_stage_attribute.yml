plugin: hive_services
services:
  web:
    image: nginx
    available_on: [production]
    replica: 1
