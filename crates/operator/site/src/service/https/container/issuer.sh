
# The issuer. Caddy gets and renews the certificates in /data, and the proxies download them from port 2021.
# It serves no visitors, so a restart is the way to load a configuration.
#
#   retry      restarts Caddy, which then requests every missing or overdue certificate at once

storage=/data/caddy/certificates
# Caddy gives up after some errors, and after 30 days. More attempts than this make Let's Encrypt pause an account.
restart_seconds=21600

# Whether the configuration uses the certificate $2 of the CA whose directory is $1. The storage also has former ones.
is_used() {
    if [ -n "${directories[$2]-}" ]; then
        [[ $1 == ${directories[$2]} ]]
    else
        [ -z "${directories[*.${2#*.}]-}" ] && grep -qF "\"$2\"" $state/adapted.json
    fi
}

# bundle CERTIFICATE FILE: joins it with its key. Caddy writes them one after the other, so they may not match yet.
bundle() {
    [ "$2" -nt "$1" ] && return
    cat "$1" "${1%.crt}.key" >"$2.next" &&
        [ "$(openssl x509 -pubkey -noout -in "$2.next")" = "$(openssl pkey -pubout -in "$2.next")" ] &&
        mv "$2.next" "$2"
    [ -e "$2" ]
}

publish() {
    local next=$state/next certificate directory file name
    local -A directories
    while read -r name directory; do
        directories[$name]=$directory
    done < <(sed -n 's/^# certificate: //p' $state/loaded)
    rm -rf $next
    mkdir -p $next $state/bundles $state/public
    # Of several certificates for a name, the newest is copied last.
    while IFS=/ read -r _ directory file _; do
        certificate=$storage/$directory/$file/$file.crt
        name=${file/#wildcard_/*}
        if is_used "$directory" "$name" && bundle "$certificate" "$state/bundles/$directory-$file"; then
            cp "$state/bundles/$directory-$file" "$next/$file.pem"
            echo "domain $name"
        fi
    done < <(find $storage -name '*.crt' -printf '%T@/%P\n' | sort -n) >$next/issued
    # The first block of a bundle is the certificate itself.
    sed -sn '1,/^-----END CERTIFICATE/p' /dev/null $next/*.pem >>$next/issued
    tac $state/errors.log | awk -F '"identifier":"' '
        /"could not get certificate from issuer"/ && split($2, name, "\"") && !seen[name[1]]++ { print "error " $0 }
    ' >>$next/issued
    [ ! -e /data/$local_root ] || cp /data/$local_root $next
    tar -czC $next . | replace $state/public/certificates.tar.gz
    sha256sum $state/public/certificates.tar.gz | cut -c-64 | replace $state/public/version
}

# Only the proxies share the network of $ISSUER. Docker resolves that name once this task is healthy, but never if the
# node reconnected to the managers while it was starting. Then only another task can help.
admit_proxies() {
    local address
    [ ! -d $state/admitted ] || return 0
    if read -r address _ < <(timeout 5 getent ahostsv4 "$ISSUER"); then
        mkdir $state/admitted
        touch "$state/admitted/${address%.*}"
    elif ((SECONDS - started > 60)); then
        echo "Docker does not resolve $ISSUER; exiting, so that Swarm replaces this task" >&2
        kill "$pid"
        await_exit
        exit 1
    fi
}

start_issuing() {
    mkdir -p $state $storage
    : >$state/errors.log
    start || return
    started=$SECONDS published=
    (cd $state && caddy adapt >adapted.json 2>/dev/null)
}

restart() {
    local previous=$CADDYFILE
    kill "$pid"
    await_exit
    [ ! -e $state/request ] || IFS= read -rd '' CADDYFILE <$state/request || true
    start_issuing || { CADDYFILE=$previous && start_issuing; }
    # The proxies must not report an error from before the restart as its result.
    publish
    rm -f $state/request
}

request_restart() {
    exec 9>$state/lock
    flock 9
    replace $state/request
    while [ -e $state/request ]; do sleep 0.2; done
}

case $1 in
run)
    # Caddy does not sync its files, so a power failure could leave an empty key. New files inherit this attribute.
    chattr +S /data || echo 'certificates are written asynchronously' >&2
    start_issuing
    trap 'kill $pid; await_exit; exit 0' TERM
    while kill -0 "$pid" 2>/dev/null; do
        if [ -e $state/request ] || ((SECONDS - started > restart_seconds)); then restart; fi
        files=$(find $storage $state/errors.log -type f -printf '%p %T@\n' || true)
        [ "$files" = "$published" ] || publish
        published=$files
        admit_proxies
        sleep 1
    done
    exit 1
    ;;
load)
    is_loaded && exit
    printf %s "$CADDYFILE" | request_restart
    is_loaded || { echo 'Caddy did not start with it, and keeps the previous one'; exit 1; }
    ;;
retry) request_restart <$state/loaded ;;
*) exit 2 ;;
esac
