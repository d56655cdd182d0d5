# Describes this system without changing it. $1: the inventory's `target`; $2: its peers; $3: $SSH_CONNECTION.
section() { printf '\n@@%s\n' "$1"; shift; "$@" 2>/dev/null || :; }

disks() {
    for disk in /sys/block/*; do
        device=/dev/${disk##*/}
        [ -e "$disk/device" ] && [ "$(cat "$disk/ro")" = 0 ] && [ "$(lsblk -dno TYPE "$device")" = disk ] || continue
        removable=$(cat "$disk/removable")
        case $(readlink -f "$disk") in */usb*) removable=1 ;; esac
        printf '%s\t' "$device" "$(cat "$disk/size")" "$(cat "$disk/queue/logical_block_size")" "$removable" \
            "$(dd if="$device" bs=4096 count=1 iflag=direct | head -c 1024 | sha256sum | cut -c-64)" \
            "$(lsblk -dno SERIAL "$device")" "$(lsblk -dno MODEL "$device")"
        echo "[$(lsblk -rno MOUNTPOINT "$device" | xargs)]"
    done
}

interfaces() {
    for device in /sys/class/net/*/device; do
        echo "$(basename "${device%/*}") $(basename "$(readlink "$device/driver")")"
    done
}

# The kernel's route to each of these addresses, and to each gateway.
paths() {
    for address in $1 $(ip route | sed -n 's/^default via \([0-9.]*\) .*/\1/p'); do
        # The first form ignores what ICMP redirects have cached.
        echo "$address $(ip -oneline route get fibmatch "$address" || ip -oneline route get "$address")"
    done
}

section connection echo "$3"
section architecture uname -m
section boot cat /proc/sys/kernel/random/boot_id
section hived command -v hived
section uefi ls -d /sys/firmware/efi
section secure-boot od -An -tu1 -j4 /sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c
section kexec command -v kexec
section kexec-disabled cat /proc/sys/kernel/kexec_load_disabled
section memory awk '/^MemTotal:/ { print $2 }' /proc/meminfo
section available-memory awk '/^MemAvailable:/ { print $2 }' /proc/meminfo
section space sh -c 'df -k --output=avail /var/tmp | tail -n 1'
section serial cat /sys/class/dmi/id/product_serial
section uuid cat /sys/class/dmi/id/product_uuid
section disks disks
section partition-types lsblk -nrpo PKNAME,PARTTYPE
section root lsblk -nsrpo NAME "$(findmnt -nvo SOURCE /)"
section target readlink -e "/dev/${1#/dev/}" "/dev/disk/by-id/$1"
section interfaces interfaces
section links ip -json -details address
section routes ip -json route
section routes6 ip -json -6 route
section paths paths "$2 ${3%% *}"
section rules ip rule
section resolver grep -h . /etc/resolv.conf /run/systemd/resolve/resolv.conf
