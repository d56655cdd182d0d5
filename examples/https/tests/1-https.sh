#!/bin/sh
# The certificate is valid, and the application sees each client's own address.
set -eux
. tests/lib/client.sh

pem=$(hive exec hive-proxy -- cat /data/caddy/pki/authorities/local/root.crt)
for host in $HIVE_TEST_HOSTS; do
    echo "$pem" | hive ssh -t "$host" -- tee $root >/dev/null
    own=192.168.81.$((4 + ${host#p-hive}))
    page "$host" --interface "$own" -H X-Forwarded-For:203.0.113.1 | grep -F "Hello, $own."
done
