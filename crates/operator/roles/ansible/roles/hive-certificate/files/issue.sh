#!/bin/sh
# Usage: issue.sh CA_DIRECTORY NAME SUBJECT_PREFIX DAYS
set -eu
name=$2
case $name in
    '' | *[/,]*) echo "invalid certificate_fqdn: $name" >&2; exit 1 ;;
    *:*) kind=IP ;;
    *[!0-9.]*) kind=DNS ;;
    *) kind=IP ;;
esac
umask 077
cd "$1"
# Parallel builds may request the same name.
exec 9> .issue.lock
flock 9
[ -s "$name-key.pem" ] && [ -s "$name-server-cert.pem" ] && exit 0

work=$(mktemp -d .issue.XXXXXX)
trap 'rm -r "$work"' EXIT
printf '%s\n' "subjectAltName = $kind:$name" 'extendedKeyUsage = serverAuth, clientAuth' > "$work/extensions"
openssl req -new -newkey rsa:4096 -nodes -subj "${3%/}/CN=$name" -keyout "$work/key" -out "$work/request"
openssl x509 -req -sha256 -in "$work/request" -days "$4" -CA cacert.pem -CAkey cakey.pem -CAcreateserial \
    -extfile "$work/extensions" -out "$work/certificate"
mv "$work/key" "./$name-key.pem"
mv "$work/certificate" "./$name-server-cert.pem"
echo issued
