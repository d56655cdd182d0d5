//! Upgrades a disk file from the baked image `HIVE_OLD_IMAGE` to the one of the stage in `HIVE_STAGE_DIR`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "host/disk.rs"]
mod disk;

use std::path::PathBuf;

use hive_gpt::blockdev::FileDisk;
use hive_inventory::seed::SigningKey;
use hive_upgrade::image::Image;
use hive_upgrade::slots::Transfer;
use hive_upgrade::slots::esp::Esp;

#[test]
#[ignore = "suite bench"]
fn bytes_sent_between_baked_images() {
    let [source, stage] = ["HIVE_OLD_IMAGE", "HIVE_STAGE_DIR"]
        .map(|name| PathBuf::from(std::env::var_os(name).expect(name)));
    let key = SigningKey::from_pkcs8(&std::fs::read(stage.join("seed-key.pk8")).unwrap()).unwrap();
    let target = stage.join("images/hive.raw");
    let [old, new] = [&source, &target].map(|path| Image::open(path).unwrap());
    let [before, after] = [&old, &new].map(|image| image.manifest.image.image_version.as_str());
    let (directory, spool) = (tempfile::tempdir().unwrap(), tempfile::tempfile().unwrap());
    let disk = disk::install(&source, &old, &directory.path().join("disk"));

    let manifest = new.manifest.sign(&key).unwrap();
    let transfer = Transfer::prepare(&disk, before, &manifest, &spool).unwrap();
    let mut chunks = Vec::new();
    new.send(&transfer.missing(), &mut chunks).unwrap();
    transfer.install(&mut chunks.as_slice()).unwrap();
    Esp::open(&disk).unwrap().start_trial(after, 600).unwrap();
    for (path, version) in [(target, after), (source, before)] {
        assert!(
            disk::bootable(&disk).1[..2]
                == disk::bootable(&FileDisk::read_only(&path).unwrap()).1[..2]
        );
        assert_eq!(disk::boot(&disk), version);
    }

    let sent = chunks.len() + serde_json::to_vec(&manifest).unwrap().len();
    println!(
        "full image (root, UKI, boot loader) {:>12} bytes",
        new.bytes()
    );
    println!(
        "sent (manifest and chunks)          {sent:>12} bytes, {:.1} %",
        100.0 * sent as f64 / new.bytes() as f64
    );
}
