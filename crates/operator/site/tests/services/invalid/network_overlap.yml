plugin: hive_services
networks:
  lan: {ipam: {config: [{subnet: 10.0.0.0/16}]}}
  part: {ipam: {config: [{subnet: 10.0.5.0/24}]}}
services: {}
