openssl req -quiet -x509 -newkey ed25519 -noenc -days 3650 -subj /CN=acme \
    -addext subjectAltName=DNS:acme -keyout /tmp/server.key -out /srv/server.pem
busybox httpd -h /srv
cat >/tmp/pebble.json <<'END'
{"pebble": {
  "listenAddress": "0.0.0.0:14000", "managementListenAddress": "0.0.0.0:15000",
  "certificate": "/srv/server.pem", "privateKey": "/tmp/server.key",
  "httpPort": 80, "tlsPort": 443
}}
END
exec pebble -config /tmp/pebble.json
