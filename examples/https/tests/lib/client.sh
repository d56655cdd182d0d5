# A client on one of the hosts. It verifies the certificate against the root that 1-https.sh installs.
domain=www.https.example
address=192.168.81.100
root=/var/tmp/test-root.pem

# page HOST [CURL OPTIONS]: prints the page, and retries until the site serves it.
page() {
    from=$1
    shift
    hive ssh -t "$from" -- curl -fsS --cacert $root --resolve $domain:443:$address \
        --max-time 15 --retry 60 --retry-delay 2 --retry-all-errors "$@" https://$domain/
}

# visit HOST: prints the number of a new visit.
visit() { page "$1" | sed -n 's/.*This is visit \([0-9]*\)\./\1/p' | grep .; }

# holder: prints the host that has the site's address.
holder() {
    for host in $HIVE_TEST_HOSTS; do
        if hive ssh -t "$host" -- ip -o address </dev/null | grep -qF " $address/"; then echo "$host"; return; fi
    done
    return 1
}
