as_postgres='setpriv --reuid postgres --regid postgres --clear-groups'

# The database gets its final name only when it is complete, so an interrupted first start is repeated.
if [ ! -d "$PGDATA" ]; then
    chown postgres /data
    rm -rf /data/new
    $as_postgres initdb --no-sync --locale C.UTF-8 --auth-local trust --auth-host scram-sha-256 /data/new
    echo 'host trac trac all scram-sha-256' >>/data/new/pg_hba.conf
    $as_postgres postgres --single -D /data/new -c exit_on_error=on -c log_min_error_statement=panic postgres >/dev/null <<END
CREATE ROLE trac LOGIN PASSWORD '$(cat /run/secrets/db_password)'
CREATE DATABASE trac OWNER trac
END
    sync -f /data
    mv /data/new "$PGDATA"
    sync -f /data
fi
exec $as_postgres postgres -k /tmp -h '*'
