//! Seed disks for VMs.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;

use hive_builder::format::seed_volume;
use hive_inventory::disk::SEED_SIZE;

use crate::seed::site::Site;
use crate::seed::support::{ok, tool, verified};

#[test]
fn a_seed_disk_is_private_and_the_same_in_every_format() {
    let site = Site::sample();
    let create = |name: &str| site.hive(&["seed", "p-hive1", "--disk", name]);
    let text = create("seed.img");
    ok(&text);
    let raw = site.path("seed.img");
    let documents = seed_volume::documents(&File::open(&raw).unwrap(), 0, SEED_SIZE).unwrap();
    let seed = verified(&site, str::from_utf8(&documents[0].content).unwrap());
    assert_eq!(seed.host, "p-hive1.hive.example");
    assert!(
        text.contains(seed.interfaces[1].mac.as_ref().unwrap()),
        "{text}"
    );
    assert!(create("seed.img").contains("already exists"));
    assert!(create("seed.iso").contains("must end in"));
    assert_eq!(raw.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    if let Some(reason) = hive_testkit::missing(&["qemu-img"]) {
        return hive_testkit::skip(reason);
    }
    for format in ["qcow2", "vmdk", "vdi"] {
        let name = format!("a seed:1.{format}");
        ok(&create(&name));
        let disk = site.path(&name);
        assert_eq!(
            fs::metadata(&disk).unwrap().permissions().mode() & 0o777,
            0o600
        );
        tool(
            "qemu-img",
            &[
                "compare",
                "-F",
                format,
                raw.to_str().unwrap(),
                disk.to_str().unwrap(),
            ],
        );
    }
}
