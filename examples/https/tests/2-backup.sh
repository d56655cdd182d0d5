#!/bin/sh
# A restore returns the database to the time of the backup.
set -eux
. tests/lib/client.sh

before=$(visit p-hive0)
hive backup run -l db
visit p-hive0
visit p-hive0
hive backup restore --yes -l db
[ "$(visit p-hive0)" = $((before + 1)) ]
