#!/bin/sh
# A restore brings back an upload that was deleted from both the database and the volume.
set -eux
. tests/lib/client.sh

upload saved
hive backup run -l trac
hive exec trac_web -- rm -r /data/trac/files/attachments
schema=$(hive exec trac_db -- psql -At trac -c "SELECT max(schemaname) FROM pg_tables WHERE tablename = 'attachment'")
hive exec trac_db -- psql trac -c "DELETE FROM $schema.attachment" | grep 'DELETE [1-9]'
hive backup restore --yes -l trac
has_upload saved
