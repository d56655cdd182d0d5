# Runs in a site, in new namespaces. One sshd is the host, and another is me@gate.example:2222.
ip link set lo up
ip address add 192.168.0.4/32 dev lo
mount -t tmpfs tmpfs /run
mkdir /run/sshd .ssh
admin=$(ssh -G -F .hive/private/ssh_config p-hive0 | sed -n 's/^user //p')
# ssh takes the home directory from this file.
for user in root me "$admin"; do echo "$user:*:0:0::$PWD:/bin/sh"; done > passwd
grep ^sshd: /etc/passwd >> passwd
mount --bind passwd /etc/passwd
ssh-keygen -q -t ed25519 -N '' -f gate_key
ssh-keygen -q -t ed25519 -N '' -f .ssh/for_gate
printf 'Host gate.example\n  HostName 127.0.0.1\n  IdentityFile ~/.ssh/for_gate\n' > .ssh/config

# Arguments: address, host key, authorized key.
serve() {
    /usr/sbin/sshd -f /dev/null -E "$PWD/$1.log" -o "ListenAddress=$1" -o "HostKey=$PWD/$2" \
        -o "AuthorizedKeysFile=$PWD/$3" -o StrictModes=no -o PidFile=none
    timeout 30 sh -c "until grep -qs listening $1.log; do sleep 0.1; done"
}
log_in() { "$HIVE" ssh -t p-hive0 -- echo '$SSH_CONNECTION' 2>&1 | tee -a /dev/stderr; }

serve 192.168.0.4:22 .hive/private/hosts/p-hive0/ssh_host_ed25519_key .hive/private/id_ed25519.pub
# The host is not tried directly.
log_in | grep 'port 2222: Connection refused'
serve 127.0.0.1:2222 gate_key .ssh/for_gate.pub
log_in | grep 'Host key verification failed'
echo "[127.0.0.1]:2222 $(cat gate_key.pub)" > .ssh/known_hosts
log_in | grep '192.168.0.4 22$'
grep 'Accepted publickey for me ' 127.0.0.1:2222.log
