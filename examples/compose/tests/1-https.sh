#!/bin/sh
# Trac is served over HTTPS only, with the settings of its Compose files.
set -eux
. tests/lib/client.sh

request /wiki | grep 'Example project'
[ "$(hive exec trac_web -- printenv PROJECT)" = 'Example project' ]
hive exec trac_db -- grep '/dev/shm .*size=131072k' /proc/mounts
[ "$(hive docker service inspect --format '{{.Endpoint.Ports}}' trac_web)" = '[]' ]
