plugin: hive_services
available_on: [private, production]

networks:
  backend:
    driver: overlay
    driver_opts: {encrypted: ""}
    ipam:
      driver: default
      options: {foo: bar}
      config:
      - subnet: 10.99.0.0/24
        iprange: 10.99.0.128/25
        gateway: 10.99.0.1
        aux_addresses: {printer: 10.99.0.5}
  frontend:

secrets:
  password: {generate: {length: 24}}
  token: {environment: API_TOKEN}
  key: {file: secrets/key.pem}
  short: {generate: {}}
  theirs: {external: True}
  old: {external: old-name}
configs:
  nginx.conf:
    content: |
      events {}
  motd: {file: files/motd}

services:
  web:
    available_on:
    - private
    image: nginx:1.29
    command: nginx -g 'daemon off;'
    entrypoint: [/docker-entrypoint.sh, --quiet]
    environment:
      PORT: 8080
      DEBUG: False
      EMPTY: ""
      VERSION: 5.10
    volumes:
    - source: /var/run/docker.sock
      target: /var/run/docker.sock
      readonly: True
    - {source: cache, target: /cache, type: volume}
    - {source: '', target: /scratch, type: tmpfs}
    - {target: /anonymous, type: volume}
    ports:
    - "80:8080"
    - "8443:443/tcp"
    - "9000"
    - 9001
    - {target_port: 53, published_port: "53", protocol: udp, mode: host}
    networks:
    - frontend
    - {name: backend, aliases: [www, shop]}
    labels:
      HIVE_MARK: web
      number: 12
      flag: True
      routes: [{path: /a, port: 80}]
    logging: {driver: json-file, options: {max-size: 10m, max-file: 3}}
    mode: replicated
    replicas: "3"
    placement:
      constraints:
      - node.labels.web == true
      - node.role!=manager
      - "node.hostname == p-hive0"
      preferences:
      - spread: node.labels.zone
      replicas_max_per_node: 1
    endpoint_mode: vip
    healthcheck:
      test: curl -f http://localhost/ || exit 1
      interval: 1m30s
      timeout: 10s
      retries: 3
      start_period: 500ms
      start_interval: 250ms
    restart_config: {condition: on-failure, delay: 5s, max_attempts: 3, window: 2m}
    stop_grace_period: 1m
    dns: 192.168.10.2
    hosts:
      legacy.example.com: 192.168.10.200
      p-hive0.example.com: 10.0.0.1
    user: 1000
    working_dir: /srv
    cap_add: [NET_ADMIN, CAP_SYS_TIME]
    cap_drop: [ALL]
    sysctls:
      net.core.somaxconn: 1024
    cpu_limit: 1.5
    mem_limit: 512M
    reservations: {cpus: "0.25", memory: 64m}
    standalone: False
    dump: postgres
    backup_scripts:
    - name: site
      directory: /srv
      cleanup_days_before: 3
      batch_scripts: [/srv/nightly.sh]
    - name: db
      backup_command: dump --all
      backup_file: /tmp/dump.sql
      restore_command: load
      restore_file: /tmp/load.sql
      ext: sql
    initialize_roles: [web-init]
    monitor_error: ['error.*', fatal]
    ignore_error: ['error: none']
    secrets:
    - password
    - {source: key, target: tls.key, uid: 33, gid: "33", mode: 0440}
    configs:
    - source: nginx.conf
      target: /etc/nginx/nginx.conf
    - motd
    update_config: {parallelism: 2, delay: 10s, failure_action: rollback, monitor: 30s, max_failure_ratio: 0.25, order: start-first}
    rollback_config: {parallelism: 0, failure_action: pause, order: stop-first}
    init: True
    read_only: yes
    ulimits:
      nofile: {soft: 1024, hard: 65536}
      nproc: 512
      memlock: -1
