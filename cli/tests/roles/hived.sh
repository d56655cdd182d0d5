#!/bin/sh
# Stands in for hived, which needs a baked host: reports a ready host, and stores the backup configuration.
set -eu
directory=$(dirname "$0")
status() {
    swarm=null
    if [ "$(hostname)" = p-hive0 ]; then
        swarm='{"role": "manager", "node": "n", "known": null, "quorum": true, "managers": 1, "managers_reachable": 1}'
    fi
    printf '{"version": 2, "host": "%s.roles.test", "ready": true, "waiting_for": [], "root_verified": true, "docker": "%s", "swarm": %s}\n' \
        "$(hostname)" 26 "$swarm"
}
case "$*" in
'status --json') status ;;
'status --follow') while status; do sleep 1; done ;;
'repository request')
    request=$(cat)
    case "$request" in
    '{"configure":'*) printf %s "$request" > "$directory/configuration" ;;
    *) echo "unexpected request" >&2; exit 1 ;;
    esac ;;
*) echo "unexpected arguments: $*" >&2; exit 1 ;;
esac
