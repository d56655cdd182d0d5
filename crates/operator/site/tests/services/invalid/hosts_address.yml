plugin: hive_services
services:
  web:
    image: nginx
    hosts: {db: database.example.com}
