x-trac: &trac
  image: trac
  user: www-data
  env_file: .env
  secrets: [db_password, admin_password]
  volumes:
    - ./data:/data
    - ./scripts:/scripts:ro
    - /etc/timezone:/etc/timezone:ro

services:
  web:
    <<: *trac
    command: /scripts/serve.sh
    init: true
    restart: always
    ports: ["127.0.0.1:${PORT}:8000"]
    depends_on:
      setup: {condition: service_completed_successfully}
    healthcheck:
      test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/8000"]

  setup:
    <<: *trac
    command: /scripts/setup.sh
    depends_on:
      db: {condition: service_healthy}

  db:
    image: postgresql
    container_name: trac-database
    command: [sh, -eu, /start-db.sh]
    restart: unless-stopped
    stop_signal: SIGINT
    environment:
      PATH: /usr/lib/postgresql/17/bin:/usr/sbin:/usr/bin
      PGDATA: /data/db
      PGHOST: /tmp
      PGUSER: postgres
    secrets: [db_password]
    volumes:
      - db:/data
      - ./start-db.sh:/start-db.sh
    healthcheck:
      test: [CMD, pg_isready]
      # Crash recovery must be allowed to finish.
      start_period: 30m

volumes:
  db:

secrets:
  db_password: {external: true}
  admin_password: {external: true}
