plugin: hive_services
secrets:
  db_password: {generate: {length: 32}}
configs:
  caddyfile: {file: files/Caddyfile}
  start_proxy: {file: files/start-proxy.sh}
  app: {file: files/app.py}
  start_db: {file: files/start-db.sh}
services:
  proxy:
    image:
      packages: [caddy, ca-certificates, curl, e2fsprogs]
      command: [sh, -eu, /start-proxy.sh]
    configs:
      - {source: caddyfile, target: /Caddyfile}
      - {source: start_proxy, target: /start-proxy.sh}
    environment:
      DOMAIN: "{{ site_domain }}"
      ACME_DIRECTORY: "{{ acme_directory }}"
      ACME_SERVER_CERTIFICATE: "{{ acme_server_certificate }}"
      XDG_DATA_HOME: /data
      XDG_CONFIG_HOME: /tmp
    # Unlike a published port, this forwarding keeps the client's address.
    labels:
      HIVE_VIP: "{{ site_address }}"
      HIVE_DNAT_PORTS: 80,443,443/udp
    # The certificates and the ACME account follow the proxy to another host.
    volumes:
      - {source: proxy_data, target: /data, type: volume, drbd: {fstype: ext4, size: 64M}}

  app:
    image:
      packages: [python3, python3-psycopg2]
      command: [python3, /app.py]
      user: nobody
    init: true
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
    backup_scripts:
      - name: app
        ext: dump
        backup_command: pg_dump -Fc app
        restore_command: pg_restore --single-transaction --clean --if-exists -d app
        cleanup_days_before: 7
