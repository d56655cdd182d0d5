# Keeps or closes the connections whose control sockets are in $1, at the end of its input, so also if the command is killed.
# $2 is the user's directory for kept connections.

common=$2

# Runs on the host. It ends five minutes after the login, and once the host's keys have changed since then: a removed
# operator's connection must not open further sessions. A host refuses it to viewers and deployers.
watch='login=$(($(date +%s) - age - 1))
while [ $age -lt 300 ] && changed=$(find /etc/ssh/authorized_keys.d -newermt @$login) && [ -z "$changed" ]; do
    echo
    sleep 2
    age=$((age + 2))
done'

# With this proxy command, ssh does not connect anywhere if the socket is dead.
control() {
    ssh -F /dev/null -o ProxyCommand=false -S "$@"
}

enter_common() {
    mkdir -m 700 "$common"
    [ ! -L "$common" ] && cd "$common" && [ "$(stat -c %u:%a .)" = "$(id -u):700" ]
}

keep() {
    control "./$own" host "age=$age; $watch" | while read -r _; do touch -c "$own"; done
    # Sessions that another command has opened continue.
    control "./$own" -O stop host
    ! [ "$own" -ef "$name" ] || rm "$name"
    rm "$own"
    rmdir "$common"
}

while read -r _; do :; done
for socket in "$1"/*; do
    name=${socket##*/}
    own=$name.$$
    # A socket with further links belongs to an earlier command.
    [ -S "$socket" ] && [ "$(stat -c %h "$socket")" = 1 ] || continue
    if [ "$name" != "${name#k}" ] && enter_common && ln "$socket" "$own"; then
        age=$(($(date +%s) - $(date -r "$own" +%s)))
        touch -c "$own"
        ln -f "$own" "$name"
        (keep &) </dev/null >/dev/null 2>&1
    else
        control "$socket" -O exit host
    fi 2>/dev/null
done
