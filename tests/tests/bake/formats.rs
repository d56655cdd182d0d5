//! Hypervisor formats and the SBOM.

use std::fs;
use std::process::Command;

use hive_tests::{Site, said};
use serde_json::Value;

const CHECK: &str = r#"
images=.hive/private/images
test "$(tar -xvf $images/hive.ova | xargs)" = 'hive.ovf hive.mf hive.vmdk'
test "$(tar -xvf $images/hive.box | xargs)" = 'metadata.json Vagrantfile box.img'
sha256sum --check --strict hive.mf
python3 -c 'import xml.dom.minidom as dom; dom.parse("hive.ovf")'
qemu-img compare -f raw -F vpc $images/hive.raw $images/hive.vhd
qemu-img compare -f raw -F qcow2 $images/hive.raw box.img
qemu-img compare -f raw -F vmdk $images/hive.raw hive.vmdk
test $(($(stat -c %s $images/hive.vhd) % 1048576)) = 512
qemu-img info box.img | grep 'virtual size: 24 GiB'
qemu-img info hive.vmdk | grep 'virtual size: 24 GiB'
"#;

#[test]
fn vm_images_are_reproducible_and_equal_to_the_raw_image() {
    let site = Site::new();
    let bake = || site.json(&["bake", "--format", "vhd,box,ova"])["exports"].clone();
    let sbom = || fs::read(site.images().join("sbom.cdx.json")).unwrap();
    let first = (bake(), sbom());
    assert_eq!(first.0[2]["format"], "ova");
    let output = Command::new("sh")
        .args(["-exc", CHECK])
        .current_dir(site.path(""))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", said(&output));
    fs::remove_dir_all(site.images()).unwrap();
    assert_eq!(bake(), first.0);
    assert!(sbom() == first.1);

    let plan = || site.ok(&["bake", "--plan", "--format", "box"]);
    assert!(plan().contains("box        cached"));
    site.edit("disk_size: 24", "disk_size: 3000");
    assert!(plan().contains("box        to do"));
    assert!(
        site.refused(&["bake", "--format", "ova"])
            .contains("1 to 2047")
    );
    site.image("console: ttyS1");
    site.ok(&["bake"]);
    assert_eq!(
        site.image_files(),
        [
            "hive.json",
            "hive.raw",
            "installer-drivers.cpio",
            "packages.txt",
            "sbom.cdx.json"
        ]
    );
}

#[test]
fn the_sbom_lists_every_installed_package() {
    let site = Site::baked();
    let read = |name| fs::read_to_string(site.images().join(name)).unwrap();
    let sbom: Value = serde_json::from_str(&read("sbom.cdx.json")).unwrap();
    let components = sbom["components"].as_array().unwrap();
    let installed = read("packages.txt");
    for (name, version) in installed.lines().map(|line| line.split_once(' ').unwrap()) {
        assert!(
            components
                .iter()
                .any(|c| c["name"] == name && c["version"] == version),
            "{name}"
        );
    }
    // Debian, hive and the boot loader.
    assert_eq!(components.len(), installed.lines().count() + 3);
}
