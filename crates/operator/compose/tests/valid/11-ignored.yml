services:
  web:
    build: .
    image: web
    container_name: web
    depends_on: {db: {condition: service_healthy}}
    restart: always
    links: [db]
    external_links: [x]
    privileged: true
    devices: ["/dev/fuse"]
    network_mode: host
    cgroup_parent: x
    userns_mode: host
    isolation: default
    expose: [80]
    profiles: [debug]
    shm_size: 64m
    mem_limit: 1g
    security_opt: [seccomp=unconfined]
  db:
    image: db
    restart: "no"
  c:
    image: db
    restart: on-failure:3
  d:
    image: db
    restart: unless-stopped
    deploy: {restart_policy: {condition: none}}
