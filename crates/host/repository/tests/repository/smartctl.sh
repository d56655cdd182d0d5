#!/bin/sh
# Stands in for smartctl, so that the machine's disks are left alone. The repository host's disk is failing.
case "$*" in
"--json --scan-open") echo '{"devices": [{"name": "/dev/sdz", "info_name": "/dev/sdz", "type": "sat"}]}' ;;
"--json --health --device sat /dev/sdz")
    [ ! -e /etc/hive/repository ] || { echo '{"smart_status": {"passed": false}}' && exit 8; }
    echo '{"smart_status": {"passed": true}}'
    ;;
*) exit 1 ;;
esac
