plugin: hive_services
services:
  web:
    image: nginx
    ports:
    - {published_port: 80}
    - [80]
