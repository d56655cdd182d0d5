# Stands in for the entrypoint of an image of PostgreSQL. $1 is `official` or `bitnami`.
set -eu
sql() { psql -qU "$admin" -d postgres -v ON_ERROR_STOP=1 "$@"; }
if [ ! -e "$PGDATA/PG_VERSION" ]; then
    if [ "$1" = official ]; then
        admin=${POSTGRES_USER:-postgres} local=trust PGPASSWORD=${POSTGRES_PASSWORD:-$(cat "$POSTGRES_PASSWORD_FILE")}
    else
        admin=postgres local=scram-sha-256 PGPASSWORD=${POSTGRESQL_POSTGRES_PASSWORD:-$POSTGRESQL_PASSWORD}
    fi
    export PGPASSWORD PGHOST=/tmp
    echo "$PGPASSWORD" >/tmp/first
    initdb -N -E UTF8 -U "$admin" --pwfile /tmp/first --auth-local $local --auth-host scram-sha-256
    pg_ctl -w -o "-k /tmp -h ''" start
    [ -z "${POSTGRES_DB-}" ] || sql -c "CREATE DATABASE \"$POSTGRES_DB\""
    [ -z "${POSTGRESQL_USERNAME-}" ] || sql -c "CREATE ROLE $POSTGRESQL_USERNAME LOGIN PASSWORD '$POSTGRESQL_PASSWORD'"
    sleep 3
    pg_ctl -w stop
fi
exec postgres -k /tmp -h 127.0.0.1 -p "${POSTGRESQL_PORT_NUMBER:-5432}" -c max_wal_size=64MB -c min_wal_size=32MB
