plugin: hive_services
services:
  db:
    image:
      packages: [postgresql-17]
    environment:
      PATH: /usr/lib/postgresql/17/bin:/usr/sbin:/usr/bin
      PGDATA: /srv/db
      PGHOST: /tmp
      PGUSER: postgres
    command:
      - sh
      - -ec
      - |
        as_postgres='setpriv --reuid postgres --regid postgres --clear-groups'
        if [ ! -d /srv/db ]; then
          chown postgres /srv
          rm -rf /srv/new
          $as_postgres initdb --no-sync --no-locale -A trust /srv/new
          echo 'host all all all trust' >>/srv/new/pg_hba.conf
          mv /srv/new /srv/db
          sync -f /srv
        fi
        exec $as_postgres postgres -k /tmp -h '*'
    labels: {HIVE_VIP: 192.168.77.90, HIVE_DNAT_PORTS: "5432"}
    # Swarm reports the task as running only once PostgreSQL accepts connections.
    healthcheck:
      test: [CMD, pg_isready]
      interval: 3s
      timeout: 60s
      retries: 300
    volumes:
      - {source: db_data, target: /srv, type: volume, drbd: {fstype: ext4, size: 200M}}
