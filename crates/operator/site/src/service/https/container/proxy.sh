
# The proxy on each node. If $ISSUER names a host, it keeps a copy of that host's certificates in /data, from which Caddy
# reads at each handshake. A renewal therefore needs no reload, and a restart needs no issuer.
#
#   status     prints the names to serve, their certificates and the CA's errors. hived reads the same file

download() {
    timeout 10 bash -c 'exec 3<>/dev/tcp/$0/2021; printf "GET /$1 HTTP/1.0\r\n\r\n" >&3; sed "1,/^\r$/d" <&3' \
        "$ISSUER" "$1" 2>/dev/null
}

write_status() {
    {
        sed -n 's/^# certificate: \([^ ]*\).*/domain \1/p' $state/loaded
        if [ -n "${ISSUER-}" ]; then
            cat /data/issued
        else
            echo own
            openssl x509 -in /run/secrets/https_certificate || true
        fi
    } | replace $state/status
}

# Keeps a certificate that the issuer has lost for as long as its name is in use, unless a wildcard has replaced it.
remove_unused_certificates() {
    local file name
    for file in /data/certificates/*.pem; do
        name=${file##*/}
        [ ! -e "$1/$name" ] || continue
        name=${name%.pem}
        if [ -e "$1/wildcard_.${name#*.}.pem" ] || ! grep -qF "${name/#wildcard_/*}" $state/loaded; then rm "$file"; fi
    done
}

copy_certificates() {
    # During an update, two tasks share the volume.
    local version next=/data/next-$SRANDOM
    version=$(download version) && [[ $version =~ ^[0-9a-f]{64}$ ]] || return
    [ "$version" != "${copied-}" ] || return 0
    mkdir -p $next /data/certificates "/data/${local_root%/*}" || return
    download certificates.tar.gz | tar -xzC $next && sync $next/* || { rm -r $next; return 1; }
    [ ! -e $state/loaded ] || remove_unused_certificates $next
    find $next -name '*.pem' -exec mv -t /data/certificates {} + || return
    [ ! -e $next/root.crt ] || mv $next/root.crt /data/$local_root
    mv $next/issued /data/issued && rm -r $next && sync /data /data/certificates || return
    copied=$version
    [ ! -e $state/loaded ] || write_status
}

# Turns the output of getent into lines for /etc/hosts, and fails unless it ends with the name $1. A task's hostname is
# the name of its service, so that name has the tasks' addresses too. The service's own is the one that `tasks.NAME` lacks.
service_addresses() {
    awk -v last="$1" '
        $3 { name = $3; is_task = sub(/^tasks\./, "", name) }
        $2 != "STREAM" || name == last { next }
        is_task { tasks[name, $1]; next }
        { names[++n] = name; addresses[n] = $1 }
        END {
            for (i = 1; i <= n; i++) if (!((names[i], addresses[i]) in tasks)) { own[names[i]] = addresses[i]; count[names[i]]++ }
            for (i = 1; i <= n; i++) if (count[names[i]] == 1 && own[names[i]] == addresses[i]) print addresses[i], names[i], names[i] "."
            exit name != last
        }'
}

# Docker's DNS server is part of dockerd, so each new connection would wait while dockerd is stalled. /etc/hosts is read
# first. The proxy's own name is looked up last: without it, a missing answer means nothing.
cache_addresses() {
    local names lines= own=hive-proxy.hive_proxy_network
    names=$(sed -n 's/^# stable name: \(.*\)/\1 tasks.\1/p' $state/loaded)
    if [ -n "$names" ]; then
        lines=$(RES_OPTIONS='timeout:1 attempts:1' getent -s dns ahostsv4 $names $own. | service_addresses $own) || return 0
    fi
    [ "$lines" = "${cached-}" ] || printf '%s\n%s\n' "$initial_hosts" "$lines" >/etc/hosts
    cached=$lines
}

remember() {
    printf %s "$CADDYFILE" | replace /data/Caddyfile || echo 'the configuration was not saved for a restart' >&2
}

# Load balancers and virtual IPs need time to send new connections elsewhere. hived looks for the file.
stop() {
    touch $state/stopping
    sleep "${DRAIN_SECONDS-0}"
    kill "$pid"
    await_exit
    exit 0
}

case $1 in
run)
    find /data -maxdepth 1 -name 'next-*' -mmin +10 -exec rm -r {} +
    # A node without certificates must not become healthy and attract clients.
    attempts=0
    until [ -z "${ISSUER-}" ] || copy_certificates || [ -e /data/issued ]; do
        ((attempts++ % 30)) || echo "waiting for the certificates of $ISSUER" >&2
        sleep 1
    done
    if start; then
        remember
    else
        echo 'Caddy rejects the configuration; trying the last one that worked on this node' >&2
        CADDYFILE=$(cat /data/Caddyfile) start
    fi
    write_status
    trap stop TERM
    while [ -n "${ISSUER-}" ] && sleep 3; do copy_certificates || true; done &
    initial_hosts=$(</etc/hosts)
    while [ -w /etc/hosts ] && { cache_addresses || true; } && sleep 3; do :; done &
    await_exit &
    wait $!
    exit 1
    ;;
load)
    exec 9>$state/lock
    flock 9
    is_loaded && exit
    write_caddyfile
    cd $state
    caddy reload --config Caddyfile >/tmp/output 2>&1 || { tail -n 1 /tmp/output; exit 1; }
    printf %s "$CADDYFILE" | replace $state/loaded
    remember
    write_status
    ;;
status)
    [ -e $state/status ] || write_status
    cat $state/status
    ;;
*) exit 2 ;;
esac
