plugin: hive_services
services:
  web:
    image: nginx
    enviroment: {A: 1}
