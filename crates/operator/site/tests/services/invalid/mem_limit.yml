plugin: hive_services
services:
  web:
    image: nginx
    mem_limit: 512X
