version: "3.9"
x-logging: &logging
  driver: json-file
  options: {max-size: 1m, max-file: "3", tag: "{{.Name}}"}
services:
  everything:
    image: tiny
    entrypoint: [sleep]
    command: "100 '2' \"3\""
    hostname: "{{.Service.Name}}-{{.Task.Slot}}"
    user: "0:0"
    working_dir: /usr
    stop_signal: SIGTERM
    stop_grace_period: 1m1s
    init: true
    read_only: true
    tty: true
    stdin_open: true
    cap_add: [net_admin, CAP_SYS_TIME]
    cap_drop: [MKNOD, sys_time]
    sysctls: {net.core.somaxconn: 256}
    ulimits: {nproc: 65535, nofile: {soft: 1000, hard: 2000}}
    dns: [10.0.0.53]
    dns_search: example.com
    extra_hosts: ["one:10.0.0.1"]
    labels: {inside: "1", other: two}
    environment: {B: "2", A: 1, FROM_OUTSIDE: , DOLLAR: "$$x", DEFAULT: "${NOT_THERE:-d}"}
    env_file: [more.env]
    logging: *logging
    healthcheck:
      test: sleep 0
      interval: 1m30s
      timeout: 10s
      retries: 3
      start_period: 40s
    networks:
      front: {aliases: [www]}
      back:
    ports:
      - "18080:80"
      - "18443-18444:443-444"
      - "15353:53/udp"
      - {target: 90, published: 19090, mode: host, protocol: tcp}
      - "70"
    volumes:
      - data:/data
      - driven:/driven:ro
      - outside:/outside:nocopy
      - /anonymous
      - ./conf:/conf:ro
      - /etc/hosts:/hosts:rslave
      - {type: tmpfs, target: /memory, tmpfs: {size: 1048576}}
      - {type: volume, source: data, target: /again, read_only: true, volume: {nocopy: true}}
      - {type: bind, source: /etc/hostname, target: /name, bind: {propagation: rprivate}}
    secrets:
      - password
      - {source: password, target: again, uid: "100", gid: "101", mode: 0440}
      - theirs
    configs:
      - settings
      - {source: settings, target: /etc/settings, mode: 0400}
    deploy:
      replicas: 2
      labels: {outside: "2"}
      update_config:
        parallelism: 2
        delay: 500ms
        failure_action: rollback
        monitor: 20s
        max_failure_ratio: 0.3
        order: start-first
      rollback_config: {parallelism: 3, delay: 1s, failure_action: continue, order: stop-first}
      resources:
        limits: {cpus: '0.50', memory: 50M, pids: 100}
        reservations: {cpus: '0.25', memory: 20m}
      restart_policy: {condition: on-failure, delay: 5s, max_attempts: 3, window: 120s}
      placement:
        constraints: [node.role == manager, node.labels.disk!=slow]
        preferences: [{spread: node.labels.zone}]
        max_replicas_per_node: 3
  agent:
    image: tiny
    command: [sleep, "1000"]
    healthcheck: {disable: true}
    deploy: {mode: global}
  named:
    image: tiny
    command: sleep 1000
    restart: always
    networks: [outside]
    depends_on: [agent]
    deploy:
      endpoint_mode: dnsrr
      rollback_config: {}
      update_config: {}
  bare:
    image: tiny
    command: ["sleep", "1000"]
    restart: on-failure:4
    deploy:
      resources: {limits: {memory: 16m}}
networks:
  front:
    attachable: true
    driver_opts: {com.docker.network.driver.mtu: "1400"}
    labels: {net: front}
  back:
    internal: true
    ipam: {config: [{subnet: 10.99.0.0/24}]}
  outside:
    external: true
    name: outsiders
  unused:
volumes:
  data: {labels: {tier: data}}
  driven: {driver: local, driver_opts: {type: tmpfs, device: tmpfs, o: size=1m}}
  outside: {external: true, name: outsiders-volume}
secrets:
  password: {file: password.txt}
  theirs: {external: true, name: theirs-alone}
configs:
  settings: {file: more.env}
