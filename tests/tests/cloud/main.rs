//! One VM per cloud boots from what `build-infra` sent to an emulator: the uploaded bytes and the user data.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;

use hive_testkit::cloud::{AWS, AZURE, Emulator, GCP, OPENSTACK, Vendor};
use hive_tests::cloud_guest::{self, Guest, Instance, Platform};
use hive_tests::{Site, hive_program, said};

/// Runs `hive` against the emulator, with a package cache that an earlier bake has filled.
fn hive(cloud: &Emulator, site: &Site, args: &[&str]) -> String {
    let mut command = cloud.command(hive_program());
    command.env(
        "HIVE_CACHE",
        site.json(&["cache", "ls"])["folder"].as_str().unwrap(),
    );
    let output = command
        .args(args)
        .current_dir(site.path(""))
        .output()
        .unwrap();
    cloud.assert_valid_requests();
    assert!(output.status.success(), "{}", said(&output));
    said(&output)
}

fn launch(
    vendor: &Vendor,
    platform: Platform,
    config_drive: bool,
    prepare: impl FnOnce(&Emulator, &Site),
) {
    if let Some(reason) = (vendor.install)()
        .err()
        .or_else(|| hive_testkit::missing(&["dnsmasq", "nft", "xorriso"]))
    {
        return hive_testkit::skip(reason);
    }
    let site = Site::new();
    fs::remove_file(site.path("inventory/services.yml")).unwrap();
    fs::write(site.path("inventory/hive.yml"), vendor.inventory(1)).unwrap();
    println!("baking in {}", site.path("").display());
    site.ok(&["bake"]);

    cloud_guest::isolate();
    let cloud = Emulator::start_here(vendor);
    prepare(&cloud, &site);
    println!("{}", hive(&cloud, &site, &["build-infra"]));
    let instance = cloud.state().instances.remove(0);
    assert_eq!(instance.disks[1].device, vendor.mirror_device);
    let guest = Guest::boot(Instance {
        platform,
        dir: site.path("guest"),
        disk: instance.image,
        disk_gib: instance.disks[0].gib,
        mirror_gib: Some(instance.disks[1].gib),
        user_data: instance.user_data,
        config_drive,
        private_ip: instance.private_ip,
        public_ip: instance.public_ip,
    });
    println!("booting");
    guest.wait_for_ssh(22);
    println!("{}", hive(&cloud, &site, &["setup-hosts"]));
    let host = site.host("p-hive0");
    assert!(host.status().ready);
    assert_eq!(host.sh("sudo vgs --noheadings -o vg_name").trim(), "drbdvg");
    assert_eq!(guest.metadata().violations(), [""; 0]);
    guest.check(platform, &host);
    drop(guest);

    assert!(hive(&cloud, &site, &["build-infra"]).contains("No changes."));
    hive(&cloud, &site, &["build-infra", "-D", "--yes"]);
    assert_eq!(cloud.state().resources, [].into());
}

#[test]
fn aws() {
    launch(&AWS, Platform::Aws, false, |cloud, site| {
        let output = hive(cloud, site, &["bake", "--format", "ami"]);
        let image = cloud
            .state()
            .resources
            .into_iter()
            .find(|(_, kind)| kind == "image");
        assert!(output.contains(&image.unwrap().0), "{output}");
    });
}

#[test]
fn azure() {
    launch(&AZURE, Platform::Azure, false, |_, _| ());
}

#[test]
fn openstack_with_config_drive() {
    launch(&OPENSTACK, Platform::Openstack, true, |_, _| ());
}

#[test]
fn openstack_with_metadata() {
    launch(&OPENSTACK, Platform::Openstack, false, |_, _| ());
}

#[test]
fn gcp() {
    launch(&GCP, Platform::Gce, false, |cloud, site| {
        let first = hive(cloud, site, &["bake", "--format", "gce"]);
        // `publish` now has to bake and pack the image itself.
        fs::remove_dir_all(site.images()).unwrap();
        hive(cloud, site, &["publish"]);
        assert!(
            first.contains(&hive_tests::sha256(&site.images().join("hive.tar.gz"))),
            "{first}"
        );
    });
}
