plugin: hive_services
services:
  web:
    image: nginx
    mode: globl
