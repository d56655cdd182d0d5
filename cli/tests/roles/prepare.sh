# Creates the keys, the server configurations and the base image in the current directory.
set -eu
context=$1
mkdir -p "$context" home www host-bin
echo proxied > www/page

ssh-keygen -q -t ed25519 -N '' -f key
echo "* $(cat key.pub)" > known_hosts
for number in 0 1; do
    printf '%s\n' "Host p-hive$number.roles.test p-hive$number" "HostName 192.0.2.1$number" 'User root' \
        "IdentityFile $PWD/key" "UserKnownHostsFile $PWD/known_hosts"
done > "$context/ssh_config"
printf '%s\n' "HostKey $PWD/key" "AuthorizedKeysFile $PWD/key.pub" 'StrictModes no' 'PidFile none' \
    'GatewayPorts clientspecified' 'Subsystem sftp internal-sftp' \
    "SetEnv PATH=$PWD/host-bin:/usr/local/bin:/usr/bin:/usr/sbin:/bin:/sbin" > sshd_config

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=registry \
    -addext subjectAltName=DNS:p-hive1.roles.test -keyout registry.key -out registry.crt
echo secret > "$context/registry_password"
echo 'hive:$2b$04$gkYXuHDgu1r0PUPOlPmoWOkp4v8tYuFAjeI8epa7IpLofAuN3dhRK' > htpasswd
cat > registry.yml <<END
version: 0.1
storage: {filesystem: {rootdirectory: $PWD/registry}}
auth: {htpasswd: {realm: test, path: $PWD/htpasswd}}
http: {addr: ':5000', tls: {certificate: $PWD/registry.crt, key: $PWD/registry.key}}
END
echo 'Port 8888' > tinyproxy.conf

# BusyBox, this machine's Python, and an init that records its start and its shutdown.
mkdir -p base/bin base/sbin base/etc base/root
mkdir -m 1777 base/tmp
cp "$(command -v busybox)" base/bin
chroot base /bin/busybox --install -s /bin
echo 'root:x:0:0::/root:/bin/sh' > base/etc/passwd
printf '%s\n' '#!/bin/sh' 'trap "echo halted > /halted; exit" 37' 'echo "pid $$" > /run/booted' \
    'while :; do sleep 1; done' > base/sbin/init
chmod +x base/sbin/init
stdlib=/usr/lib/$(readlink /usr/bin/python3)
libraries=$(ldd /usr/bin/python3 "$stdlib"/lib-dynload/*.so | grep -o '/[^ :]* (' | tr -d ' (' | sort -u)
tar -cf base.tar -C base .
tar -rhf base.tar --exclude 'config-3*' --exclude test /usr/bin/python3 "$stdlib" $libraries
