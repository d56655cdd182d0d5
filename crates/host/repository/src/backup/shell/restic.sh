# Replaces this bash with restic, for the repository in the environment.
exec_restic() {
    [ -n "$RESTIC_PASSWORD" ] || set -- --insecure-no-password "$@"
    [ -n "$HIVE_GATEWAY" ] || exec restic --cache-dir /var/cache/restic --cleanup-cache "$@"
    tls=/etc/hive/tls
    NO_PROXY='*' exec restic --no-cache --cacert $tls/authority.pem \
        --tls-client-cert <(cat $tls/certificate.pem; echo; cat $tls/key.pem) "$@"
}
