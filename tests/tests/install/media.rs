//! Baking and flashing, without a VM.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use hive_tests::{is_root, said, skipped};

use crate::fixture::{assert_valid_table, modified, run, seeds, site};

#[test]
fn the_iso_is_reproducible_small_and_without_seeds() {
    let (_turn, site) = site();
    let bake = || site.json(&["bake", "--locked", "--format", "iso"]);
    let first = bake();
    let [raw, size] = ["files", "media"].map(|key| first[key][0]["size"].as_u64().unwrap());
    assert!(size * 10 <= raw * 11, "{first}");
    let iso = site.images().join("hive.iso");
    assert_valid_table(&iso);
    assert_eq!(bake()["rebuilt"], serde_json::json!([]));

    site.ok(&["build-infra", "-C"]);
    let seeded = site.path("install.iso");
    assert!(!seeded.exists());
    site.ok(&["build-infra"]);
    assert_eq!(seeds(&seeded).len(), 4);
    assert_eq!(
        seeded.metadata().unwrap().permissions().mode() & 0o777,
        0o600
    );
    assert!(seeds(&iso).is_empty());

    // The hosts' private keys exist now, and file times and modes differ.
    let note = site.path(".hive/private/payload/extra/Note.txt");
    fs::set_permissions(&note, fs::Permissions::from_mode(0o700)).unwrap();
    fs::remove_dir_all(site.images()).unwrap();
    assert_eq!(bake()["media"], first["media"]);
    fs::write(note, "changed").unwrap();
    assert!(
        site.ok(&["bake", "--plan", "--format", "iso"])
            .contains("iso        to do")
    );
    assert_eq!(bake()["rebuilt"], serde_json::json!(["iso"]));
}

struct LoopDevice {
    path: String,
    mount_point: PathBuf,
}

impl Drop for LoopDevice {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(&self.mount_point).output();
        let _ = Command::new("losetup").args(["-d", &self.path]).output();
    }
}

#[test]
fn flash_writes_only_a_confirmed_unused_drive() {
    if !is_root() {
        return skipped("loop devices need root");
    }
    let (_turn, site) = site();
    let file = site.path("drive");
    hive_qemu::create_raw(&file, 1 << 30).unwrap();
    run(Command::new("mkfs.ext4").arg(&file));
    let drive = LoopDevice {
        path: run(Command::new("losetup")
            .args(["--find", "--show"])
            .arg(&file)),
        mount_point: site.path("mnt"),
    };
    let device = drive.path.as_str();
    let flash = [
        "flash",
        device,
        "p-hive1",
        "p-hive2",
        "--allow-fixed",
        "--yes",
    ];
    fs::create_dir(&drive.mount_point).unwrap();
    run(Command::new("mount")
        .args(["-r", device])
        .arg(&drive.mount_point));
    assert!(site.refused(&flash).contains("unmount it first"));
    run(Command::new("umount").arg(&drive.mount_point));

    let before = modified(&file);
    assert!(
        site.refused(&["flash", "drive", "--yes"])
            .contains("not a block device")
    );
    assert!(
        site.refused(&["flash", device, "--yes"])
            .contains("--allow-fixed")
    );
    let unconfirmed = site.hive(&flash[..5]);
    assert_eq!(unconfirmed.status.code(), Some(2));
    assert!(said(&unconfirmed).contains(device));
    site.edit(
        "iso_dest: install.iso",
        &format!("iso_dest: {device}\n      media_usb: true"),
    );
    assert!(site.refused(&["build-infra"]).contains("`media_usb`"));
    site.edit("media_usb: true", "media_usb: false");
    assert!(site.refused(&["build-infra"]).contains("confirmation"));
    assert_eq!(modified(&file), before);

    site.ok(&flash);
    assert_eq!(seeds(&file), ["p-hive1", "p-hive2"]);
    // A drive that holds an installer is rewritten without asking.
    site.ok(&["build-infra"]);
    assert_eq!(seeds(&file).len(), 4);
}
