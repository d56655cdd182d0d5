plugin: hive_services
available_on: [private]
networks:
  shared: {ipam: {config: [{subnet: 10.77.0.0/16}]}}
services:
  web: {image: nginx}
