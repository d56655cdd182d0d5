# Leaves on each disk image what another system would. It runs in mount and PID namespaces of its own.
device=
trap '[ -z "$device" ] || losetup --detach "$device"' EXIT
mount -t tmpfs none /run
mkdir /run/lock

attach() {
    [ -z "$device" ] || losetup --detach "$device"
    device=$(losetup --find --show "$@")
}

# volume_group NAME
volume_group() {
    options="--devices $device --driverloaded n --config backup{backup=0}backup{archive=0}"
    vgcreate $options "$1" "$device"
    lvcreate $options --activate n --zero n --extents 100%FREE --name data "$1"
}

sgdisk --new 1:1M:+1G --typecode 1:8e00 lvm.raw
attach --offset 1M --sizelimit 1G lvm.raw
volume_group pve

attach ceph.raw
volume_group ceph-x
echo 'bluestore block device' | dd of="$device" bs=1M seek=1 conv=fsync

# mdadm needs the kernel's driver to create a superblock, and this kernel may lack it.
python3 - <<END
import struct
block = bytearray(256)
struct.pack_into("<2I8x16s", block, 0, 0xA92B4EFC, 1, b"0123456789abcdef")
struct.pack_into("<I4xQ4xI", block, 72, 1, 1 << 21, 2)
struct.pack_into("<3Q", block, 128, 2048, 1 << 21, 8)
struct.pack_into("<I", block, 216, sum(divmod(sum(struct.unpack("<64I", block)), 1 << 32)))
with open("md.raw", "r+b") as disk:
    disk.seek(4096)
    disk.write(block)
END
mdadm --examine md.raw | grep -e '- correct'

sgdisk --new 1:1M:+2038M --typecode 1:bf01 --new 9:0:+8M zfs.raw
attach --offset 1M --sizelimit 2038M zfs.raw
mount -t tmpfs none /var/lib
zfs-fuse --no-daemon --no-kstat-mount &
timeout 60 sh -c 'until zpool list; do sleep 1; done'
zpool create -m none tank "$device"
zpool export tank

for disk in windows.raw system.raw; do
    sgdisk --new 1:1M:+16M --typecode 1:0c01 --new 2:17M:0 --typecode 2:0700 $disk
    attach --offset 17M --sizelimit 2000M $disk
    mkntfs --quick --quiet "$device"
done
