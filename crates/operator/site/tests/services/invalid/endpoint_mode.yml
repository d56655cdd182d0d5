plugin: hive_services
services:
  web:
    image: nginx
    endpoint_mode: dns
