plugin: hive_services
networks:
  lan:
    ipam:
      config:
      - {subnet: 10.0.0.0/33}
  wan: {ipam: {config: [{subnet: 10.1.0.7/24}]}}
services:
  web:
    image: nginx

