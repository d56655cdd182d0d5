#!/bin/sh
# A Docker client that kills the restore at its Nth call that matches a pattern. /run/interrupt holds "N PATTERN".
read -r count pattern </run/interrupt
case "$*" in
$pattern)
    echo "$((count - 1)) $pattern" >/run/interrupt
    if [ "$count" = 1 ]; then
        kill -KILL "$(cat /run/restore.pid)"
        # The command still runs, with only the start of its input.
        head -c 20000 | "$REAL_DOCKER" "$@"
        touch /run/interrupted
        exit 1
    fi
    ;;
esac
exec "$REAL_DOCKER" "$@"
