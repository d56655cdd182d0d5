plugin: hive_services
networks:
  lan: {driver: bridge}
services:
  under_score:
    image: a
    mode: global
    replicas: 2
    stop_grace_period: 30
    placement:
      constraints: [node.hostname == p-hive1.example.com, node.hostname == p-hive7]
    ports: [{published_port: 514, target_port: 514, protocol: udp, mode: host}]
  other:
    image: b
    ports: [{published_port: 514, target_port: 1514, protocol: udp, mode: host}]
