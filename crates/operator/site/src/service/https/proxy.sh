# Runs Caddy with the configuration in $CADDYFILE, and replaces that configuration without closing open connections.
#
#   run        the container's command
#   check      fails or blocks unless Caddy responds
#   validate   fails if Caddy rejects the configuration
#   load       replaces the running configuration, unless it is the same
#   compare    fails with status 3 if the running configuration is another one
#   pending N  waits up to N seconds for certificates, and prints the domains that have none
#
# A reload of Caddy 2.6 closes all WebSockets. Each configuration therefore gets a new process, which shares the
# listening ports. The old process stops listening, but does not exit while a request to $hold_port is unfinished.
set -eu
state=/run/hive-proxy
hold_port=2020
max_start_seconds=60
max_drain_seconds=86400
export XDG_DATA_HOME=/data XDG_CONFIG_HOME=$state
# Requests to services must not use the site's outbound proxy. ACME uses HTTPS_PROXY.
unset HTTP_PROXY http_proxy

write_configuration() {
    next=$(mktemp -d "$state/XXXXXXXX")
    printf %s "$CADDYFILE" >"$next/Caddyfile"
}

is_loaded() { printf %s "$CADDYFILE" | cmp -s - "$state/Caddyfile"; }

start() {
    (cd "$next" && caddy start --config Caddyfile --pidfile pid 3>&- 4>&-) || return
    # Caddy 2.6 writes this file after it has reported its start.
    local deadline=$((SECONDS + max_start_seconds))
    until [ -s "$next/pid" ]; do
        ((SECONDS < deadline)) || return
        sleep 0.1
    done
    pid=$(<"$next/pid")
    mv "$next/Caddyfile" "$state/Caddyfile"
}

# Whether a process has a connection on port 80 or 443.
has_clients() {
    find "/proc/$1/fd" -printf '%l\n' 2>/dev/null |
        grep -qFf <(awk '$2 ~ /:(0050|01BB)$/ { print "socket:[" $10 "]" }' /proc/net/tcp*)
}

drain() {
    local deadline=$((SECONDS + max_drain_seconds))
    while ((SECONDS < deadline)) && has_clients "$1"; do
        sleep 5
    done
}

replace() {
    local old=$pid
    printf 'POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n' >&4
    start || return
    kill "$old"
    drain "$old" &
}

case $1 in
run)
    # Caddy does not sync its files, so a power failure could leave an empty key. New files inherit this attribute.
    if mountpoint -q /data; then chattr +S /data || echo 'certificates are written asynchronously' >&2; fi
    mkdir -p $state
    mkfifo $state/requests
    exec 3<>$state/requests
    write_configuration
    start
    status=1
    trap 'status=0; kill $pid' TERM
    while kill -0 "$pid" 2>/dev/null; do
        # A timeout can split a line, so this only reads the empty one that precedes a request.
        read -r -t 1 <&3 || true
        while read -r -t 0 <&3 && read -r next <&3; do
            [ -z "$next" ] || replace 4<>/dev/tcp/127.0.0.1/$hold_port || rm -r "$next"
        done
    done
    exit $status
    ;;
check)
    [ -e $state/Caddyfile ]
    exec 3<>/dev/tcp/127.0.0.1/$hold_port
    printf 'GET / HTTP/1.0\r\n\r\n' >&3
    read -r <&3
    ;;
validate)
    write_configuration
    trap 'rm -r "$next"' EXIT
    cd "$next"
    output=$(caddy validate --config Caddyfile 2>&1) || { tail -n 1 <<<"$output"; exit 1; }
    ;;
load)
    is_loaded && exit
    write_configuration
    # Unlike echo, cat writes both lines at once.
    cat <<<$'\n'"$next" >$state/requests
    while [ -e "$next/Caddyfile" ]; do sleep 0.2; done
    is_loaded || { echo 'Caddy did not start with it, and keeps the previous one'; exit 1; }
    ;;
compare) is_loaded || exit 3 ;;
pending)
    sed -n 's/^# certificate: //p' $state/Caddyfile | while read -r domain; do
        until compgen -G "/data/caddy/certificates/*/${domain/\*/wildcard_}/*.crt" >/dev/null; do
            ((SECONDS < $2)) || { echo "$domain"; break; }
            sleep 1
        done
    done
    ;;
*) exit 2 ;;
esac
