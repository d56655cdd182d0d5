#!/bin/sh -eu
export PGPASSWORD="$(cat /run/secrets/db_password)" PGCONNECT_TIMEOUT=5

digest=$(printf 'admin:trac:%s' "$(cat /run/secrets/admin_password)" | md5sum)
echo "admin:trac:${digest%% *}" >/tmp/users
exec tracd --single-env --port 8000 --auth '*,/tmp/users,trac' /data/trac
