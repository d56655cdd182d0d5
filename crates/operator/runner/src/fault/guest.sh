# Injects a fault into a local VM, or undoes it: `inject|undo NAME HOST_ADDRESS [ARGUMENT...]`.
# Undoing is idempotent, also after a reboot. Status 77 means that the host has nothing to which the fault applies.
set -eu -o pipefail
action=$1 name=$2 address=$3
shift 3
id=hive-fault-$name
max_fill_gib=32
export LVM_SUPPRESS_FD_WARNINGS=1

inapplicable() { echo "$1" >&2; exit 77; }
interface() { ip -o address show to "$address" | awk '{ print $2; found = 1 } END { exit !found }'; }
signal() { systemctl kill --kill-whom=main -s "$1" "$2"; }
replicas() { cat /sys/block/drbd*/slaves/*/dm/name 2>/dev/null || true; }
mounts() { awk '$1 ~ "^/dev/drbd" && !seen[$1]++ { print $2 }' /proc/mounts; }
uptime() { cut -d. -f1 /proc/uptime; }

# drop HOOK MATCH
drop() {
    nft "add table inet $id; add chain inet $id $1 { type filter hook $1 priority -400; }; add rule inet $id $1 $2 drop"
}

# Runs one of the host's programs in a container without limits.
container() {
    docker rm -f "$id" >/dev/null 2>&1 || true
    tar -C / -c bin lib lib64 | docker import - "$id" >/dev/null
    docker run -d --name "$id" --network none -v /usr:/usr:ro "$id" "$@" >/dev/null
}

case $action:$name in
inject:hang-docker | inject:hang-hived) signal STOP "${name#*-}" ;;
inject:kill-docker | inject:kill-hived) signal KILL "${name#*-}" ;;
undo:*-docker | undo:*-hived) signal CONT "${name#*-}" || systemctl start --no-block "${name#*-}" ;;

inject:break-link)
    drop prerouting "ip saddr $1"
    [ "$2" = one-way ] || drop postrouting "ip daddr $1"
    ;;
inject:lose-packets)
    device=$(interface)
    nft "add table inet $id; delete table inet $id"
    drop prerouting "iifname $device numgen random mod 100 < $1"
    ;;
undo:break-link | undo:lose-packets) nft "add table inet $id; delete table inet $id" ;;
inject:flap-link)
    systemctl -q is-active "$id" && exit
    device=$(interface)
    systemd-run -q --collect -u "$id" -p "ExecStopPost=ip link set $device up" \
        sh -c "while :; do ip link set $device down; sleep 5; ip link set $device up; sleep 10; done"
    ;;
undo:flap-link) ! systemctl -q is-active "$id" || systemctl stop "$id" ;;

inject:fail-disk | inject:hang-disk)
    replicas >>"/run/$id"
    [ -s "/run/$id" ] || inapplicable 'it has no replica of a mirrored volume'
    case $name in
    fail-disk) sort -u "/run/$id" | xargs -n 1 dmsetup wipe_table --force ;;
    hang-disk) sort -u "/run/$id" | xargs -n 1 dmsetup suspend --nolockfs --noflush ;;
    esac
    ;;
undo:fail-disk | undo:hang-disk)
    # hive may have renamed a replica meanwhile.
    dmsetup info -c --noheadings -o name -S suspended=Suspended | awk 'NF == 1' | xargs -rn 1 dmsetup resume
    if [ "$name" = fail-disk ]; then
        dmsetup table | awk '$4 == "error" { sub(/:$/, "", $1); print "/dev/mapper/" $1 }' | xargs -r lvchange --refresh
    fi
    rm -f "/run/$id"
    ;;
inject:fill-pool)
    read -r group pool size chunk < <(lvs --noheadings --units b --nosuffix -S segtype=thin-pool -o vg_name,lv_name,lv_size,chunk_size) ||
        inapplicable 'it has no thin pool'
    ((size <= max_fill_gib << 30)) || inapplicable "its thin pool exceeds $max_fill_gib GiB"
    [ -e "/dev/$group/$id" ] || lvcreate -qq -V "${size}b" -T "$group/$pool" -n "$id" 2>/dev/null
    # The last write may block until the pool gives up, so it stays in the background.
    dd if=/dev/zero "of=/dev/$group/$id" bs=$((chunk * 64)) oflag=direct >/dev/null 2>&1 &
    while kill -0 $! 2>/dev/null && [[ $(dmsetup status --noflush --target thin-pool) != *out_of_data_space* ]]; do sleep 1; done
    ;;
undo:fill-pool) lvremove -qqy -S "lv_name=$id" ;;
inject:fill-var)
    fallocate -l "$(df -B1 --output=size /var | tail -n 1)" "/var/$id" 2>/dev/null || true
    ! cat /dev/zero 2>/dev/null >>"/var/$id.rest"
    ;;
undo:fill-var) rm -f "/var/$id" "/var/$id.rest" ;;
inject:kill-filesystem)
    [ -n "$(mounts)" ] || inapplicable 'it has no mounted mirrored volume'
    for path in $(mounts); do xfs_io -x -c shutdown "$path"; done
    ;;
undo:kill-filesystem)
    for path in $(mounts); do
        touch -c "$path" 2>/dev/null || docker ps -qf "volume=${path##*/}" | xargs -r docker kill >/dev/null
    done
    ;;

inject:hog-memory)
    # It takes most of the memory at once, and then 4 MiB a second, which makes an unprotected host thrash.
    container python3 -c 'import itertools, sys, time
kept = [(time.sleep(0.25 * (n > int(sys.argv[1]))), b"x" * 2**20) for n in itertools.count()]' \
        "$(awk '/MemAvailable/ { print int($2 / 1024) - 100 }' /proc/meminfo)"
    ;;
inject:hog-cpu) container sh -c "for _ in $(seq -s ' ' $(($(nproc) * 8))); do sha256sum /dev/zero & done; wait" ;;
undo:hog-*)
    docker ps -aqf "name=^$id\$" | xargs -r docker rm -f >/dev/null
    docker images -q "$id" | xargs -r docker rmi >/dev/null
    ;;

inject:jump-clock)
    [ -e "/run/$id" ] || echo $((EPOCHSECONDS - $(uptime))) >"/run/$id"
    date -s "@$((EPOCHSECONDS + $1))" >/dev/null
    ;;
undo:jump-clock)
    [ ! -e "/run/$id" ] || date -s "@$(($(<"/run/$id") + $(uptime)))" >/dev/null
    rm -f "/run/$id"
    ;;
*) exit 2 ;;
esac
