//! The firmware strings and disks of an instance. QEMU emulates neither ENA, VMBus nor the model names of NVMe disks.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;

use super::network::{MAC, METADATA_ADDRESS, TAP};
use super::{Instance, Platform};

/// Creates the disks and returns the QEMU arguments.
pub(super) fn create(instance: &Instance) -> Vec<(&'static str, String)> {
    // mdts=5 limits transfers to 128 KiB, as on many real NVMe disks.
    let nvme = |serial: &str| format!("nvme,mdts=5,serial={serial}");
    let scsi =
        |model: &str, name: &str| format!("scsi-hd,vendor=Google,product={model},serial={name}");
    let (dmi, [boot, ephemeral, mirror]) = match instance.platform {
        Platform::Aws => (
            "manufacturer=Amazon EC2,product=t3.medium",
            [
                "vol0aaaaaaaaaaaaaaaa",
                "AWS1BBBBBBBBBBBBBBBB",
                "vol0cccccccccccccccc",
            ]
            .map(nvme),
        ),
        Platform::Azure => (
            "manufacturer=Microsoft Corporation,product=Virtual Machine",
            [
                nvme("boot"),
                nvme("temporary"),
                "nvme-ns,bus=data,nsid=2".into(),
            ],
        ),
        Platform::Openstack => (
            "manufacturer=OpenStack Foundation,product=OpenStack Nova",
            [
                ",serial=aaaaaaaa-aaaa-4aaa-8",
                "",
                ",serial=cccccccc-cccc-4ccc-8",
            ]
            .map(|serial| format!("virtio-blk-pci{serial}")),
        ),
        Platform::Gce => (
            "manufacturer=Google,product=Google Compute Engine",
            [
                scsi("PersistentDisk", "persistent-disk-0"),
                scsi("EphemeralDisk", "local-ssd-0"),
                scsi("PersistentDisk", "hive-mirror"),
            ],
        ),
    };
    let mut arguments = vec![
        ("-smbios", format!("type=1,{dmi}")),
        (
            "-smbios",
            format!("type=11,value=hive.metadata={METADATA_ADDRESS}"),
        ),
        (
            "-netdev",
            format!("tap,id=vpc,ifname={TAP},script=no,downscript=no"),
        ),
        (
            "-device",
            format!("virtio-net-pci,netdev=vpc,mac={MAC},romfile="),
        ),
    ];
    if instance.platform == Platform::Gce || instance.config_drive {
        arguments.push(("-device", "virtio-scsi-pci".into()));
    }
    if instance.config_drive {
        let file = config_drive(instance).replace(',', ",,");
        arguments.push((
            "-drive",
            format!("if=none,id=config,format=raw,readonly=on,file={file}"),
        ));
        arguments.push(("-device", "scsi-cd,drive=config".into()));
    }
    if instance.platform == Platform::Azure {
        arguments.push((
            "-smbios",
            "type=3,asset=7783-7084-3265-9085-8269-3286-77".into(),
        ));
        arguments.push(("-device", nvme("data") + ",id=data"));
    }
    let encrypted = instance.platform == Platform::Aws;
    let mut attach = |id: &str, device: &str, path: &Path, gib: u64, random: bool| {
        extend(path, gib << 30, random);
        let file = path.to_str().unwrap().replace(',', ",,");
        arguments.push((
            "-drive",
            format!("if=none,id={id},format=raw,cache=unsafe,discard=unmap,file={file}"),
        ));
        arguments.push(("-device", format!("{device},drive={id}")));
    };
    attach(
        "boot",
        &format!("{boot},bootindex=1"),
        &instance.disk,
        instance.disk_gib,
        encrypted,
    );
    if let Some(gib) = instance.mirror_gib {
        attach(
            "ephemeral",
            &ephemeral,
            &instance.dir.join("ephemeral.raw"),
            gib,
            false,
        );
        attach(
            "mirror",
            &mirror,
            &instance.dir.join("mirror.raw"),
            gib,
            encrypted,
        );
    }
    arguments
}

/// Writes an ISO with Joliet and Rock Ridge names, as Nova does, and returns its path.
fn config_drive(instance: &Instance) -> String {
    let (tree, iso) = (instance.dir.join("config"), instance.dir.join("config.iso"));
    fs::create_dir_all(tree.join("openstack/latest")).unwrap();
    fs::write(tree.join("openstack/latest/user_data"), &instance.user_data).unwrap();
    let output = Command::new("xorriso")
        .args(["-as", "mkisofs", "-J", "-r", "-V", "config-2", "-o"])
        .args([&iso, &tree])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", crate::said(&output));
    iso.display().to_string()
}

/// Extends a file. With `random`, 16 MiB at both ends of the new part read like an encrypted volume; the rest is sparse.
fn extend(path: &Path, size: u64, random: bool) {
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)
        .unwrap();
    let start = file.metadata().unwrap().len();
    assert!(start <= size, "{} is larger than its disk", path.display());
    file.set_len(size).unwrap();
    if random {
        let length = (size - start).min(16 << 20);
        let mut bytes = vec![0; length as usize];
        File::open("/dev/urandom")
            .unwrap()
            .read_exact(&mut bytes)
            .unwrap();
        for offset in [start, size - length] {
            file.write_all_at(&bytes, offset).unwrap();
        }
    }
}
