plugin: hive_services
services:
  web:
    image: nginx
    command: nginx -g "daemon off
