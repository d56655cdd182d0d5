plugin: hive_services
services:
  web:
    image: nginx
    ports: ['80:80', '53:53/udp']
  proxy:
    image: haproxy
    ports:
    - '53:53'
    - '80:8080'
