plugin: hive_services
secrets:
  db_password: {generate: {length: 32}}
configs:
  app: {file: files/app.py}
  start_db: {file: files/start-db.sh}
services:
  app:
    image:
      packages: [python3, python3-psycopg2]
      command: [python3, /app.py]
      user: nobody
    domain: "{{ site_domain }}"
    http_port: 8000
    pre_deploy: {command: [python3, /app.py, migrate], needs: [db]}
    replicas: 2
    configs: [{source: app, target: /app.py}]
    secrets: [db_password]
    healthcheck:
      test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/8000"]
      start_period: 2m
      start_interval: 2s

  db:
    image:
      packages: [postgresql-17]
      command: [sh, -eu, /start-db.sh]
      stop_signal: SIGINT
    environment:
      PATH: /usr/lib/postgresql/17/bin:/usr/sbin:/usr/bin
      PGDATA: /data/db
      PGHOST: /tmp
      PGUSER: postgres
    configs: [{source: start_db, target: /start-db.sh}]
    secrets: [db_password]
    healthcheck:
      test: [CMD, pg_isready]
      # Crash recovery must be allowed to finish.
      start_period: 30m
    volumes:
      - {source: db_data, target: /data, type: volume, drbd: {fstype: ext4, size: 256M}}
    dump: postgres
