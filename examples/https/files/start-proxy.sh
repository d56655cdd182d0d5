# Caddy does not sync its files, so a power failure could leave an empty key. New files inherit this attribute.
chattr +S /data

# Trust the test authority's server. It has a new key after each start; without it, the saved certificate is kept.
if [ -n "$ACME_SERVER_CERTIFICATE" ]; then
    export SSL_CERT_FILE=/data/acme-server.pem
    until curl -fsS --max-time 1 -o "$SSL_CERT_FILE" "$ACME_SERVER_CERTIFICATE" || [ -s "$SSL_CERT_FILE" ]; do
        sleep 2
    done
fi
exec caddy run --config /Caddyfile --adapter caddyfile
