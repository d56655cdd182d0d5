plugin: hive_services
secrets:
  db_password: {generate: {length: 32}}
  admin_password: {generate: {length: 20}}
stacks:
  trac:
    file: apps/trac
    volumes: {db: 256M, ./data: {size: 128M, owner: 33}}
    services:
      web:
        image: &trac {packages: [trac, python3-psycopg2]}
        ports: ["8000:8000"]
        replicas: 1
        jobs:
          mail: {command: ["true"], schedule: "0 3 1 1 *"}
      setup: {image: *trac}
      db:
        image: {packages: [postgresql-15], suite: bookworm}
        environment: {PATH: "/usr/lib/postgresql/15/bin:/usr/sbin:/usr/bin", PGDATA: /data/15}
        dump: postgres
services:
  bulk:
    image: "{{ hive_registry }}/box:1"
    command: [sleep, 1d]
    stop_grace_period: 1s
    snapshot_before_update: true
    volumes: [{source: bulk, target: /data, type: volume, drbd: {fstype: xfs, size: 300M}}]
