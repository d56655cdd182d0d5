plugin: hive_services
services:
  web:
    image: nginx
    sysctls: net.core.somaxconn
