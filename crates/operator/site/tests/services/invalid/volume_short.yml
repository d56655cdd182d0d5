plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - data:/data
    - /etc/localtime:/etc/localtime
    - data
