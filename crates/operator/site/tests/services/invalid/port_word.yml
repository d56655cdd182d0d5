plugin: hive_services
services:
  web:
    image: nginx
    ports: ["http:80", "80:99999", "0"]
