#!/bin/sh
# No request fails while the tasks of the application and of the proxy are replaced.
set -eux
. tests/lib/client.sh

hive ssh -- sh -e <<END
update() {
    # In the order of \`hive apply\`.
    docker service update --quiet --force hive-proxy
    docker service update --quiet --force app
}
update </dev/null &
while kill -0 \$! 2>/dev/null; do
    curl -fsS --max-time 60 --cacert $root --resolve $domain:443:$address https://$domain/
    sleep 0.5
done
wait \$!
END
