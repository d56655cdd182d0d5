plugin: hive_services
services:
  web:
    image: nginx
    labels:
    - HIVE_MARK=web
