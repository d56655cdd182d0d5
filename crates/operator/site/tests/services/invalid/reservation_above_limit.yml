plugin: hive_services
services:
  web:
    image: nginx
    mem_limit: 64M
    reservations: {memory: 128M, cpu: 1}
