#!/bin/sh
# After the host with the site's address loses power, another one serves the same certificate and every visit.
set -eux
. tests/lib/client.sh

set -- $HIVE_TEST_HOSTS
[ $# -ge 3 ] || { echo "a failover needs three hosts"; exit 77; }

holder=$(holder)
client=$(printf '%s\n' "$@" | grep -vx "$holder" | head -n 1)
serial() { page "$client" -o /dev/null -w '%{certs}' | grep -m 1 '^Serial Number'; }

certificate=$(serial)
before=$(visit "$client")
hive fault power-cut "$holder"
[ "$(visit "$client")" -gt "$before" ]
[ "$(serial)" = "$certificate" ]
