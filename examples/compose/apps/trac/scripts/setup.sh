#!/bin/sh -eu
# Creates the project, or upgrades its database.
export PGPASSWORD="$(cat /run/secrets/db_password)"

[ ! -d /data/trac ] || exec trac-admin /data/trac upgrade --no-backup

# The project gets its final name only when it is complete. A new schema for each attempt overwrites nothing.
rm -rf /data/new
trac-admin /data/new initenv "$PROJECT" "postgres://trac@trac-database/trac?schema=trac$(date +%s)" --no-default-data
trac-admin /data/new <<END
permission add admin TRAC_ADMIN
permission add anonymous WIKI_VIEW
wiki import WikiStart /scripts/WikiStart
END
sync -f /data
mv /data/new /data/trac
sync -f /data
