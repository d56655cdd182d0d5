include: [project/compose.yml]
services:
  web:
    extends: {file: project/common.yml, service: web}
    environment: [LEVEL=debug]
    volumes: ["/srv/cache:/cache"]
    dns: !reset []
  worker:
    extends: web
    command: work
    ports: !override []
  db:
    deploy: {replicas: 0}
