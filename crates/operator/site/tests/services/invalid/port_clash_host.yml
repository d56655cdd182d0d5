plugin: hive_services
services:
  web:
    image: nginx
    ports: ['514:80']
  log:
    image: log
    ports: [{published_port: 514, target_port: 514, mode: host}]
