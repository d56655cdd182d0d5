plugin: hive_services
services:
  web:
    image: nginx
    logging: {options: {tag: a}, drivers: x}
