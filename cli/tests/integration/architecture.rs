//! What arm64 does not support is refused before anything is built.

use crate::site::{Site, assert_has};

fn arm64() -> Site {
    let site = Site::sample();
    site.edit("\nstages:", "\nimage: {architecture: arm64}\nstages:");
    site
}

#[test]
fn check_names_each_unsupported_setting() {
    for (from, to, expected) in [
        ("arm64", "arm64, console: ttyAMA1", "0 errors"),
        ("arm64", "aarch64", "write one of: amd64, arm64"),
        (
            "arm64",
            "arm64, suite: bookworm",
            "Debian 12 is not supported on arm64",
        ),
        (
            "arm64",
            "arm64, secure_boot: true",
            "Secure Boot is not supported on arm64",
        ),
        (
            "cpus: 1",
            "encryption: {disks: true}",
            "`encryption.disks` is not supported on arm64",
        ),
        (
            "module: kernel",
            "module: deb",
            "DRBD 9 is not supported on arm64",
        ),
        (
            "provider: qemu",
            "provider: prepared",
            "`prepared` is not supported on arm64",
        ),
        (
            "provider: qemu",
            "provider: openstack",
            "`openstack` is not supported on arm64",
        ),
        (
            "cpus: 1",
            "image: {architecture: amd64, secure_boot: true}",
            "0 errors",
        ),
    ] {
        let site = arm64();
        site.edit(from, to);
        assert_has(&site.hive(&["check"]), &[expected]);
    }
}

#[test]
fn unsupported_formats_are_refused_before_the_bake() {
    let site = arm64();
    for format in ["pxe", "ova", "box"] {
        assert_has(
            &site.hive(&["bake", "--format", format]),
            &["is not supported on arm64"],
        );
    }
    assert!(!site.path("hive.lock").exists());
}
