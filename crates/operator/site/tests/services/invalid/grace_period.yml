plugin: hive_services
services:
  web:
    image: nginx
    stop_grace_period: soon
