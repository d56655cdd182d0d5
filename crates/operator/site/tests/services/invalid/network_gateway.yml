plugin: hive_services
networks:
  lan: {ipam: {config: [{subnet: 10.0.0.0/24, gateway: 10.0.1.1, ip_range: 10.2.0.0/25, aux_addresses: {a: b}}]}}
services: {}
