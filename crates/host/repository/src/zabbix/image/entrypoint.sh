#!/bin/bash
# Runs PostgreSQL, the Zabbix server and the front end. If one of them exits, so does the container.
set -euo pipefail
shopt -s extglob
PATH=$PATH:$(echo /usr/lib/postgresql/*/bin)
cd /
as_postgres=(setpriv --reuid postgres --regid postgres --init-groups)
sql() { psql -qAt -v ON_ERROR_STOP=1 -U postgres "$@"; }
exists() { [ "$(sql -c "SELECT 1 FROM pg_database WHERE datname = '$1'")" ]; }
stop() {
    set +e
    kill "${servers[@]}" 2>/dev/null && timeout 20 tail -f /dev/null "${servers[@]/#/--pid=}"
    "${as_postgres[@]}" pg_ctl -D /data/postgresql -m fast stop
}
servers=()
trap stop EXIT
trap exit TERM

install -d -o postgres /run/postgresql
install -d -o zabbix /run/zabbix
install -d /var/log/nginx
if [ ! -d /data/postgresql ]; then
    rm -rf /data/new
    install -d -o postgres /data/new
    "${as_postgres[@]}" initdb --auth trust --encoding UTF8 --locale C.UTF-8 /data/new >/dev/null
    mv /data/new /data/postgresql
fi
# User IDs can differ between images, and process IDs repeat in a container.
chown -R postgres: /data/postgresql
rm -f /data/postgresql/postmaster.pid
# The front end runs as www-data and must not become the superuser.
echo 'local all all peer map=hive' >/run/postgresql/hba.conf
printf 'hive %s\n' 'root postgres' 'postgres postgres' {root,zabbix,www-data}' zabbix' >/run/postgresql/ident.conf
"${as_postgres[@]}" postgres -D /data/postgresql -c hba_file=/run/postgresql/hba.conf \
    -c ident_file=/run/postgresql/ident.conf -c listen_addresses= -c jit=off -c max_wal_size=256MB &
until pg_isready -q -U postgres; do
    kill -0 $!
    sleep 1
done

# A database is filled as zabbix_partial and renamed to zabbix_next when it is complete, here or by a restore.
if ! exists zabbix && ! exists zabbix_next; then
    sql -c 'DROP DATABASE IF EXISTS zabbix_partial' -c 'DROP ROLE IF EXISTS zabbix' \
        -c 'CREATE USER zabbix' -c 'CREATE DATABASE zabbix_partial OWNER zabbix'
    zcat /usr/share/zabbix-server-pgsql/{schema,images,data}.sql.gz | sql -U zabbix zabbix_partial >/dev/null
    sql -d zabbix_partial -c ANALYZE
    sql -c 'ALTER DATABASE zabbix_partial RENAME TO zabbix_next'
fi
if exists zabbix_next; then
    sql -c 'DROP DATABASE IF EXISTS zabbix' -c 'ALTER DATABASE zabbix_next RENAME TO zabbix'
fi
# Set before the front end starts, so that Zabbix's default password never works.
hash=$(php -r 'echo password_hash(file_get_contents("/data/password"), PASSWORD_BCRYPT);')
sql zabbix <<<"UPDATE users SET passwd = '$hash', attempt_failed = 0 WHERE username = 'Admin'"

zabbix_server --foreground --config /etc/hive/server.conf &
servers+=($!)
/usr/sbin/php-fpm+([0-9.]) --nodaemonize --fpm-config /etc/hive/php-fpm.conf &
servers+=($!)
nginx -c /etc/hive/nginx.conf &
servers+=($!)
wait -n
