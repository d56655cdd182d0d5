plugin: hive_services
services:
  web:
    image: nginx
    replicas: x
    mode: y
    ports: [z]
    volumes: [v]
    labels: l
    networks: [n]
    secrets: [s]
