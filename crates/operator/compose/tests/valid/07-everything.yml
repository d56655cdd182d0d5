version: "3.7"
services:
  all:
    image: registry.example.com:5000/app:1.2@sha256:0000000000000000000000000000000000000000000000000000000000000000
    entrypoint: ["/entry", "--x"]
    command: run "two words" 'and $$more'
    hostname: "{{.Node.Hostname}}"
    user: "1000:1000"
    working_dir: /srv
    stop_signal: SIGQUIT
    stop_grace_period: 1m30s
    init: true
    read_only: true
    tty: true
    stdin_open: true
    cap_add: [net_admin, CAP_SYS_TIME]
    cap_drop: [ALL]
    sysctls: [net.core.somaxconn=1024]
    ulimits:
      nproc: 65535
      nofile: {soft: 20000, hard: 40000}
    dns: 8.8.8.8
    dns_search: [a.example.com, b.example.com]
    dns_opt: ["ndots:2"]
    extra_hosts: ["one:10.0.0.1", "six:[::1]"]
    labels: {inside: "1"}
    logging:
      driver: json-file
      options: {max-size: 10m, max-file: 3}
    healthcheck:
      test: curl -f http://localhost
      interval: 1m30s
      timeout: 10s
      retries: 3
      start_period: 40s
    deploy:
      mode: replicated
      replicas: 6
      endpoint_mode: dnsrr
      labels: [outside=2, bare]
      update_config:
        parallelism: 0
        delay: 500ms
        failure_action: rollback
        monitor: 20s
        max_failure_ratio: 0.3
        order: start-first
      rollback_config: {parallelism: 2, failure_action: continue, order: stop-first}
      resources:
        limits: {cpus: '0.50', memory: 50M, pids: 100}
        reservations:
          cpus: 0.25
          memory: 20m
          generic_resources:
            - discrete_resource_spec: {kind: gpu, value: 2}
      restart_policy: {condition: any}
      placement:
        constraints: [node.labels.disk==ssd, "engine.labels.os != mac"]
        preferences: [{spread: node.labels.zone}]
        max_replicas_per_node: 2
