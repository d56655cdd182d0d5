#!/bin/sh
# The real `hived repository`. The status is fixed, because the test forms the swarm itself.
case "$1 $2" in
repository*) shift && exec hived-repository / "$@" ;;
"volumes request") exec sh /run/lvm $(echo "$3" | tr -c 'a-z0-9\n-' ' ') ;;
"status --json") cat /run/hive/status.json ;;
"status --follow") while cat /run/hive/status.json; do sleep 2; done ;;
*) exit 2 ;;
esac
