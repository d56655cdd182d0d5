plugin: hive_services
services:
  web:
    image: nginx
    init: tini
    read_only: 1
