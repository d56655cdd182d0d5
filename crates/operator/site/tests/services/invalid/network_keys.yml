plugin: hive_services
networks:
  lan: {drivers: overlay, ipam: {configs: []}}
  wan: {ipam: {config: [{gateway: 10.0.0.1}]}}
services: {}
