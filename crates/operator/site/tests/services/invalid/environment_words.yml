plugin: hive_services
services:
  web:
    image: nginx
    environment:
    - A=1
    - B
