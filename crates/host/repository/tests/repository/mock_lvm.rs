//! Mirrored volumes with real file systems, freezes and snapshots, for kernels without DRBD and the device mapper.
//! A logical volume is a file behind a loop device, and a snapshot is its reflink copy.

use crate::mock_volumes;
use crate::stage::{Stage, write};

/// Mounts XFS volumes of `bytes` on the worker. Their files are in `/var/volumes/NAME`.
pub fn start(stage: &Stage, names: &[&str], bytes: u64) {
    let host = &stage.worker;
    write(&host.path("/run/lvm"), include_str!("mock_lvm.sh"));
    host.sh(&format!(
        r#"restic features >/dev/null; mount --bind "$(command -v restic)" /usr/bin/restic
        for name in lvs lvcreate lvchange lvremove dmsetup drbdadm; do mount --bind /run/lvm "$(command -v $name)"; done
        echo 1 >/run/pool-percent; truncate -s 100G /var/pool; mkfs.xfs -q /var/pool; mount /var/pool /dev/shm
        losetup --direct-io=on "$(findmnt -no SOURCE /dev/shm | tail -1)"; mkdir /dev/shm/images /var/volumes
        for name in {}; do
            truncate -s {bytes} /dev/shm/images/$name; mkfs.xfs -q -s size=4096 /dev/shm/images/$name; lvchange --activate y shm/$name
            top=/var/lib/hive/volumes/$name; mkdir -p $top; mount /dev/shm/$name $top; mkdir $top/data; ln -s $top/data /var/volumes/$name
        done"#,
        names.join(" ")
    ));
    mock_volumes::start(stage, names, bytes);
}
