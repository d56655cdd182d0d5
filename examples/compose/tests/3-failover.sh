#!/bin/sh
# An upload survives a power failure of Trac's host.
set -eux
. tests/lib/client.sh

set -- $HIVE_TEST_HOSTS
[ $# -ge 3 ] || { echo "a failover needs three hosts"; exit 77; }

host=$(hive docker service ps -f desired-state=running --format '{{.Node}}' trac_web)
client=$(printf '%s\n' "$@" | grep -vx "$host" | head -n 1)
upload kept
# Trac does not sync its files, and what is only in the page cache is lost with the power.
hive exec trac_web -- sync -f /data
hive fault power-cut "$host"
has_upload kept
