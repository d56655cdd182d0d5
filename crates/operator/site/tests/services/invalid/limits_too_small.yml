plugin: hive_services
services:
  web:
    image: nginx
    mem_limit: 512
    cpu_limit: 0.0001
