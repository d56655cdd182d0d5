#!/bin/sh
# Runs the ExecStart line of one of the image's units, with its credentials. There is no systemd in the namespace.
set -e
name=${2%.service}
setting() { sed -n "s/^$1=//p" "/etc/systemd/system/$name.service"; }
case $1 in
start) [ ! -e "/run/$name.pid" ] || exit 0 ;;
stop | restart) [ ! -e "/run/$name.pid" ] || { kill "$(cat "/run/$name.pid")" && rm "/run/$name.pid"; } ;;
*) exit 2 ;;
esac
[ "$1" != stop ] || exit 0
setting LoadCredential | while IFS=: read -r id path; do install -D "$path" "/run/credentials/$name.service/$id"; done
install -d -m 777 "/run/$name"
for directory in $(setting StateDirectory); do mkdir -p "/var/lib/$directory"; done
command=$(setting ExecStart)
setsid $command </dev/null >"/run/$name.log" 2>&1 9<&- &
echo $! >"/run/$name.pid"
