plugin: hive_services
services:
  web:
    image:
      form: debian
      roles: [web]
