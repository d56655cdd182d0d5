plugin: hive_services
services:
  web:
    image: nginx
    endpoint_mode: dnsrr
    ports: ["80:80"]
