#!/bin/sh
# Runs the image's units with their conditions, credentials and user. There is no systemd in the namespace.
set -e
[ "$1" != --no-block ] || shift
verb=$1
shift
setting() { sed -n "s/^$1=//p" "/etc/systemd/system/$name.service"; }
stop() {
    pid=$(cat "/run/$name.pid")
    kill -TERM "-$pid" || true
    while ps -o stat= -s "$pid" | grep -qv Z; do sleep 0.05; done
    rm "/run/$name.pid"
}
start() {
    for path in $(setting ConditionPathExists); do [ -e "$path" ] || return 0; done
    user=$(setting User)
    user=${user:-root}
    setting LoadCredential | while IFS=: read -r id path; do
        install -D -o "$user" -m 400 "$path" "/run/credentials/$name.service/$id"
    done
    install -d -o "$user" "/run/$name"
    setsid setpriv --reuid "$user" $(setting ExecStart) </dev/null >>"/var/log/$name.out" 2>&1 9<&- &
    echo $! >"/run/$name.pid"
}
for unit; do
    name=${unit%.service}
    case "$verb $name" in
    # Without a daemon, sshd starts for each connection.
    "reload ssh") [ ! -e /run/sshd.pid ] || kill -HUP "$(cat /run/sshd.pid)" ;;
    # These hosts have no firewall, and no timer is set.
    "reload hive-firewall" | "stop hive-seed-revert.timer") ;;
    "start "*) [ -e "/run/$name.pid" ] || start ;;
    "stop "*) [ ! -e "/run/$name.pid" ] || stop ;;
    "restart "*)
        [ ! -e "/run/$name.pid" ] || stop
        start
        ;;
    "try-restart "*) if [ -e "/run/$name.pid" ]; then stop && start; fi ;;
    *) exit 2 ;;
    esac
done
