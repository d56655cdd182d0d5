# stage: production
plugin: hive_services
services:
  worker:
    image: registry.example.com:5000/team/worker@sha256:0123012301230123012301230123012301230123012301230123012301230123
    command: [run, 8, True]
    entrypoint: ""
    environment: [A=1, "B=x=y", C=]
    sysctls: [net.ipv4.ip_forward=1]
    mode: global
    endpoint_mode: dnsrr
    ports:
    - {target_port: 8080, published_port: 8080, mode: host}
    healthcheck: {test: [NONE]}
    dns: [1.1.1.1, "2606:4700:4700::1111"]
    monitor_error: error
    placement: {constraints: node.platform.os==linux, preferences: ["spread=node.labels.rack"]}
    stop_grace_period: 120000000000
    available_on: production
