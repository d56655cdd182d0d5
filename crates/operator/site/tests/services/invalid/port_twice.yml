plugin: hive_services
services:
  web:
    image: nginx
    ports: ["80:80", "80:8080", "80:80/udp"]
