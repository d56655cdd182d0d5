#!/bin/sh
# After the proxy's host loses power, the site has the same certificate and every visit.
set -eux
. tests/lib/client.sh

set -- $HIVE_TEST_HOSTS
[ $# -ge 3 ] || { echo "a failover needs three hosts"; exit 77; }

proxy=$(hive ssh -- docker service ps -f desired-state=running --format '{{.Node}}' hive-proxy)
client=$(printf '%s\n' "$@" | grep -vx "$proxy" | head -n 1)
serial() { page "$client" -o /dev/null -w '%{certs}' | grep -m 1 '^Serial Number'; }

certificate=$(serial)
before=$(visit "$client")
hive fault power-cut "$proxy"
[ "$(visit "$client")" -gt "$before" ]
[ "$(serial)" = "$certificate" ]
