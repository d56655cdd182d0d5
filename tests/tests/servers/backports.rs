//! A host with the kernel of Debian's backports.

use hive_qemu::Vm;
use hive_tests::{cloud_guest, is_root, skipped};

use crate::{assert_line, card, flashed, load_image, sh, site};

const STAGE: &str = "
    provider: kickstart
    ip_address_list: [10.9.0.4]
    image: {backports_kernel: false, firmware: []}
    kickstart_config:
      iso_dest: install.iso
      networks: [{interface: '52:54:00:00:00:00', ips: [10.9.0.4], gateway: 10.9.0.1}]";

#[test]
#[ignore = "suite used"]
fn a_locked_stage_changes_to_the_backported_kernel_and_back() {
    if !is_root() {
        return skipped("a network namespace requires root");
    }
    let site = site(STAGE);
    site.ok(&["lock"]);
    site.edit("kernel: false", "kernel: true");
    site.ok(&["bake"]);
    site.edit("kernel: true", "kernel: false");
    site.ok(&["lock"]);
    sh(&site, "! grep '~bpo' hive.lock");

    cloud_guest::isolate();
    sh(
        &site,
        "ip tuntap add tap0 mode tap; ip address add 10.9.0.1/24 dev tap0; ip link set tap0 up",
    );
    let _vm =
        Vm::start_with_arguments(flashed(&site, "p-hive0"), &card(0, "virtio-net-pci")).unwrap();
    site.ok(&["setup-hosts"]);
    load_image(&site, "p-hive0");
    let host = site.host("p-hive0");
    assert_line(
        &host.sh("docker run --rm web:1 cat /proc/version"),
        &["~bpo"],
    );
    assert_line(&host.sh("modinfo -F firmware r8169"), &["rtl8125d-2"]);
}
