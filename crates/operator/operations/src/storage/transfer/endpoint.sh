# Runs as root on the host outside the stage. $1 is the action, and $2 a directory or the name of a Docker volume.
# With $3, nothing may write to the directory.
set -e
action=$1 location=$2 final=$3
export LC_ALL=C

fail() {
    echo "$location: $*" >&2
    exit 1
}

inspect() {
    docker volume inspect --format "$1" "$location"
}

# Docker mounts a volume with a device, as hive-builder's are, only while a container uses it.
# This mount ends with the script's mount namespace.
mount_volume() {
    [ "$(inspect '{{.Driver}}')" = local ] || fail "its driver is not \`local\`; mount it, and name the directory instead"
    device=$(inspect '{{with .Options}}{{or .device ""}}{{end}}')
    if [ -z "$device" ] || findmnt "$directory" >/dev/null; then return; fi
    if [ "$action" = extract ]; then mode=rw; else mode=ro; fi
    mount -t "$(inspect '{{.Options.type}}')" -o "$(inspect '{{with .Options.o}}{{.}},{{end}}')$mode" "$device" "$directory" ||
        fail "cannot mount $device; if it is a DRBD device, use the host on which it is primary"
}

is_empty() {
    [ -z "$(find . -mindepth 1 -maxdepth 1 ! -name lost+found -print -quit)" ]
}

# Prints the running containers with a writable mount in or above the directory.
containers() {
    docker ps --quiet 2>/dev/null |
        xargs -r docker inspect --format '{{range .Mounts}}{{if and .RW .Source}}{{println $.Name .Source}}{{end}}{{end}}' |
        while read -r name source; do
            source=$(readlink -f "$source") || continue
            case $source/ in "$PWD"/*) echo "container ${name#/}" ;; esac
            case $PWD in "$source"/*) echo "container ${name#/}" ;; esac
        done
}

# Prints the processes that have a file in the directory open for writing.
processes() {
    find /proc/[0-9]*/fd -type l -perm -u+w -printf '%h %l\n' 2>/dev/null | grep -aF "/fd $PWD/" | cut -d/ -f3 | sed 's/^/process /'
}

require_no_writers() {
    [ -n "$final" ] || return 0
    writers=$({ containers; processes; } | sort -u | paste -sd,)
    [ -z "$writers" ] || fail "it is in use; stop $writers first"
}

case $location in
/*) directory=$location ;;
*)
    directory=$(inspect '{{.Mountpoint}}')
    mount_volume
    ;;
esac
[ "$action" != extract ] || mkdir -p "$directory"
[ -d "$directory" ] || fail "no such directory"
cd -P "$directory"
require_no_writers

if [ "$action" = extract ]; then
    is_empty || fail "it is not empty"
    # XFS lists each ACL a second time, under a name of its own.
    messages=$(tar --numeric-owner --xattrs --xattrs-include='*' --xattrs-exclude='trusted.SGI_ACL_*' -xzpf - 2>&1) || fail "$messages"
    # tar only warns when it cannot set an attribute.
    case $messages in *": Cannot "*) fail "$messages" ;; esac
    exec sync -f .
fi

command -v rsync >/dev/null || fail "rsync is not installed on this host"
[ -n "$(find . -path ./lost+found -prune -o ! -type d -print -quit)" ] ||
    fail "it is empty, so an import would only erase the volume; check the name and the host"
[ ! -e .hive-restoring ] || fail "it holds an unfinished restore or import"
inodes=
case $action in
# du fails if a file vanishes, but still prints the total.
size) du -sk . | cut -f1; exit ;;
verify | repair) inodes=$(find . -path ./lost+found -prune -o ! -type d -printf '%D %i\n' | sort -u | wc -l) ;;
esac
echo hive-source $inodes

# The receiver chooses only rsync's short flags. Before 3.1.3, rsync refuses --inplace with -S, which a sender ignores.
read -r flags
case ${flags#-} in *[!A-Za-z.]*) fail "unexpected rsync flags: $flags" ;; esac
rsync --server --sender "$(echo "$flags" | tr -d S)" --numeric-ids --inplace . ./ || [ "$? $action" = "24 copy" ]
require_no_writers
