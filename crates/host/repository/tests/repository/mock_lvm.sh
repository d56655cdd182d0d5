#!/bin/sh
# The commands that thin snapshots need, for the volume group `shm`, and hived's switch. It refuses all other arguments.
set -eu
pool=/dev/shm/images
activate() {
    [ ! -L "/dev/shm/$1" ] || return 0
    device=$(losetup --find --show --sector-size 4096 --direct-io=on "$pool/$1")
    exec 3<"$device"
    setsid sleep 1d </dev/null >/dev/null 2>&1 &
    echo $! >"/run/$1.holder"
    # The device now ends with its last user, and so with the namespace.
    losetup --detach "$device"
    ln -s "$device" "/dev/shm/$1"
}
# Tags and the copy of the metadata have no effect here.
set -- $(echo "$*" | sed -E 's/ --addtag [^ ]+| --autobackup=n| --ignoreactivationskip//g')
case "${0##*/} $*" in
"drbdadm dstate "*) echo UpToDate/DUnknown ;;
"drbdadm sh-ll-dev "*) ls "/dev/shm/$2" ;;
"dmsetup status --noflush shm-pool-tpool") echo "0 1 thin-pool 1 1/100 $(cat /run/pool-percent)/100 - rw" ;;
"lvs --reportformat json "*" shm")
    row='{"lv_name":"%s","lv_size":"1","lv_tags":"hive.volume.b","lv_active":"active","pool_lv":"%s","data_percent":"1.00","metadata_percent":""}'
    printf "{\"report\":[{\"lv\":[$row" pool ""
    for image in "$pool"/*; do printf ",$row" "${image##*/}" pool; done
    echo ']}]}'
    ;;
"lvcreate --snapshot --setactivationskip "[ny]" --name "*" shm/"*)
    [ ! -e /run/before-snapshot ] || sh /run/before-snapshot "$5"
    [ ! -e "$pool/$5" ]
    cp --reflink=always "$pool/${6#shm/}" "$pool/$5"
    [ "$3" = y ] || activate "$5"
    ;;
"lvm request switch volume "*" snapshot "*)
    [ ! -e "/run/$4.cannot-switch" ] || { echo "the disk has failed" >&2 && exit 1; }
    umount "/var/lib/hive/volumes/$4"
    lvremove --yes "shm/$4"
    cp --reflink=always "$pool/$4+snap.$6" "$pool/$4"
    activate "$4"
    mount -o nouuid "/dev/shm/$4" "/var/lib/hive/volumes/$4"
    ;;
"lvchange --activate y shm/"*) activate "${3#shm/}" ;;
"lvremove --yes shm/"*)
    name=${2#shm/}
    if [ -L "/dev/shm/$name" ]; then
        if grep -qs "^$(readlink "/dev/shm/$name") " /proc/[0-9]*/mounts; then exit 5; fi
        kill "$(cat "/run/$name.holder")"
        rm "/dev/shm/$name"
    fi
    rm "$pool/$name"
    ;;
*) exit 3 ;;
esac
