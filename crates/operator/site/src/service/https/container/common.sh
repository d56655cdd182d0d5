# The command of a container that runs Caddy with the configuration in $CADDYFILE. proxy.sh or issuer.sh follows this part.
# It may use only Debian's essential packages, openssl and caddy, because existing locks and bundles have no others.
#
#   run        starts Caddy and keeps it supplied
#   check      fails or blocks unless Caddy responds
#   validate   fails with Caddy's error unless it starts; for a container of its own
#   parse      the same, without starting it
#   compare    fails with status 3 if the running configuration is another one
#   load       replaces the running configuration, unless it is the same
set -eu
shopt -s nullglob
state=/run/hive-proxy
local_root=caddy/pki/authorities/local/root.crt
export XDG_DATA_HOME=$state XDG_CONFIG_HOME=$state LC_ALL=C
# Requests to services must not use the site's outbound proxy. ACME uses HTTPS_PROXY.
unset HTTP_PROXY http_proxy

# replace FILE: writes standard input to the file, so that readers never see a part of it.
replace() {
    local next=$1.$SRANDOM
    cat >"$next" && mv "$next" "$1"
}

# Writes $CADDYFILE to $state/Caddyfile. Caddy 2.6 lacks one option, and spells the arguments of snippets differently.
write_caddyfile() {
    local edits=
    case $(caddy version) in
    2.6.* | v2.6.*) edits='s/^\t*stream_close_delay .*//; s/{args\[\([0-9]\)\]}/{args.\1}/g' ;;
    esac
    mkdir -p $state
    printf %s "$CADDYFILE" | sed "$edits" | replace $state/Caddyfile
}

start() {
    write_caddyfile
    rm -f $state/pid
    (cd $state && caddy start --pidfile pid) || return
    # Caddy 2.6 writes this file after it has reported its start.
    until [ -s $state/pid ]; do sleep 0.1; done
    pid=$(<$state/pid)
    printf %s "$CADDYFILE" | replace $state/loaded
}

is_loaded() { printf %s "$CADDYFILE" | cmp -s - $state/loaded; }

await_exit() { tail --pid="$pid" --sleep-interval=0.2 -f /dev/null; }

# explain COMMAND...: runs the command, and prints only Caddy's error. A container without a network cannot tell whether
# a server that the configuration names would respond.
explain() {
    "$@" >/tmp/output 2>&1 && return
    grep -qE '^Error: .*dial (tcp|udp)' /tmp/output && return
    sed -n '/^Error: /{s///p;q0}; ${p;q0}' /tmp/output
    return 1
}

case $1 in
check)
    [ -e $state/loaded ]
    exec 3<>/dev/tcp/127.0.0.1/2020
    printf 'GET /health HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n' >&3
    read -r <&3
    exit
    ;;
validate)
    pid=
    explain start
    [ -z "$pid" ] || { kill -KILL "$pid" && await_exit; }
    exit
    ;;
parse)
    write_caddyfile
    cd $state
    explain caddy adapt
    exit
    ;;
compare)
    is_loaded || exit 3
    exit
    ;;
load)
    # If a node reconnects to the managers while a task starts, Swarm may report it as running before it is healthy.
    until [ -e $state/loaded ]; do
        ((SECONDS < 240)) || { echo 'Caddy has not started'; exit 1; }
        sleep 0.5
    done
    ;;
esac
