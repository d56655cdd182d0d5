plugin: hive_services
configs:
  app: {file: app.py}
  acme_pem: {file: acme.pem}
  acme_key: {file: acme.key}
  ca: {file: ca.py}
services:
  acme:
    image: {packages: [nginx-light, pebble, python3, python3-grpcio]}
    command: [python3, /ca]
    init: true
    configs: [ca, acme_pem, acme_key]
    networks: [hive_proxy_network]
    hosts: {www.example.com: 10.77.0.4, api.example.com: 10.77.0.4}
    placement: {constraints: [node.role == manager]}
    ports: [{published_port: 15000, target_port: 15000, mode: host}]
    environment: {PEBBLE_VA_NOSLEEP: 1, PEBBLE_AUTHZREUSE: 0, LIFETIME: 86400}
    healthcheck: {test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/15000"], interval: 1s, retries: 60}
  web: &web
    image: "{{ hive_registry }}/image_acme:latest"
    command: [python3, /app]
    configs: [app]
    domain: www.example.com
    http_port: 8000
    replicas: 2
    environment: {VERSION: v0}
    healthcheck: {test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/8000"], interval: 1s, retries: 20}
