plugin: hive_services
services:
  web:
    image: nginx
    cpu_limit: half
