plugin: hive_services
secrets:
  db_password: {generate: {length: 32}}
  admin_password: {generate: {length: 20}}
stacks:
  trac:
    file: apps/trac
    volumes: {db: 256M, ./data: {size: 128M, owner: 33}}
    services:
      web: {domain: trac.compose.example, image: &trac {packages: [trac, python3-psycopg2]}}
      setup: {image: *trac}
      db:
        image: {packages: [postgresql-17]}
        dump: postgres
