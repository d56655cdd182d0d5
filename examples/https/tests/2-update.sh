#!/bin/sh
# No request fails while the tasks of the application and of the proxy are replaced.
set -eux
. tests/lib/client.sh

hive ssh -- sh -e <<END
update() {
    docker service update --quiet --force app
    # A node changes when its last task leaves a network. Swarm would then stop its proxy before the new one runs.
    while docker service ps -f desired-state=shutdown --format '{{.CurrentState}}' app | grep -q ^Running; do sleep 1; done
    sleep 3
    docker service update --quiet --force hive-proxy
}
update </dev/null &
while kill -0 \$! 2>/dev/null; do
    curl -fsS --max-time 60 --cacert $root --resolve $domain:443:$address https://$domain/
    sleep 0.5
done
wait \$!
END
