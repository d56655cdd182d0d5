#!/bin/sh
# No request fails while the tasks of the application and of the proxy are replaced.
set -eux
. tests/lib/client.sh

hive ssh -- sh -e <<END
(docker service update --quiet --force app && docker service update --quiet --force hive-proxy) </dev/null &
while kill -0 \$! 2>/dev/null; do
    curl -fsS --cacert $root --resolve $domain:443:$address https://$domain/
    sleep 0.5
done
wait \$!
END
