//! Takes over a stock Debian VM, then checks additional networks, volume groups and NFS on it.

#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

mod nfs;
mod stock;

use std::convert::Infallible;
use std::fs::{self, File};
use std::mem::ManuallyDrop;
use std::process::Command;
use std::time::Duration;

use hive_tests::{Site, said};

const DEFINITION: &str = r#"plugin: hive_inventory
name: hive.example
image: {kernel: cloud}
stages:
  private:
    provider: prepared
    cidr: 192.168.77.0/24
    number_of_hosts: 1
    separate_repository: false
    root_password: two "words"
    drbd: {module: kernel}
"#;
const VARIABLES: &str = "hive_zabbix: false
hive_internal_net_if: eth1
hive_internal_net_addr: 192.168.77.0
hive_internal_net_cidr: 24
hive_auxiliary_networks: [{name: backup, device_index: 2, ip: 203.0.113.4, cidr_width: 25}]
hive_mirrored_disk_devices:
  - {device_order: [/dev/vda, /dev/vdc, /dev/vdb], vgname: drbdvg, poolname: drbdpool}
  - {device_order: [/dev/sdz, /dev/vdc, /dev/vdb], vgname: fast, poolname: ssd}
hive_nfs_server: 127.0.0.1:/export
";
const SERVICES: &str = "plugin: hive_services
services:
  app:
    image: empty
    volumes:
      - {source: shared, target: /a, type: volume, nfs: {}}
";

fn takeover(site: &Site, typed: &str) -> Command {
    fs::write(site.path("typed"), typed).unwrap();
    let mut command = site.command(&["build-infra", "--takeover"]);
    command.stdin(File::open(site.path("typed")).unwrap());
    command
}

fn assert_contains(text: &str, expected: &[&str]) {
    for part in expected {
        assert!(text.contains(part), "no {part:?} in:\n{text}");
    }
}

fn refusals_change_nothing(site: &Site) {
    let state = "cat /proc/sys/kernel/random/boot_id /sys/kernel/kexec_loaded; ls /var/tmp; head -c 2M /dev/vda | cksum";
    let before = stock::sh(site, &format!("mv /sbin/kexec /root/; {state}"));
    let failed = takeover(site, "p-hive0\n").output().unwrap();
    assert_contains(
        &said(&failed),
        &["kexec is not installed", "No host was changed"],
    );
    assert_eq!(failed.status.code(), Some(1));
    stock::sh(site, "mv /root/kexec /sbin/");
    let unconfirmed = takeover(site, "yes\n").output().unwrap();
    assert_contains(
        &said(&unconfirmed),
        &["ERASE /dev/vda", "keep  /dev/vdb", "not confirmed"],
    );
    site.ok(&["build-infra"]);
    assert_eq!(stock::sh(site, state), before);
}

#[test]
fn a_stock_debian_host_is_taken_over() {
    if let Some(reason) =
        hive_testkit::missing(&["mmdebstrap", "mcopy", "sfdisk", "ganesha.nfsd", "socat"])
    {
        return hive_testkit::skip(reason);
    }
    // Kept if the test fails.
    let site = ManuallyDrop::new(Site::new());
    fs::create_dir_all(site.path("inventory/group_vars")).unwrap();
    for (name, text) in [
        ("hive", DEFINITION),
        ("group_vars/all", VARIABLES),
        ("services", SERVICES),
    ] {
        fs::write(site.path(&format!("inventory/{name}.yml")), text).unwrap();
    }
    println!("booting Debian in {}", site.path("").display());
    let internal = stock::unused_address();
    let vm = stock::start(&site, internal);
    println!("refusals");
    refusals_change_nothing(&site);

    println!("takeover");
    assert!(
        takeover(&site, "p-hive0\n").status().unwrap().success(),
        "{}",
        vm.serial_tail()
    );
    site.ok(&["setup-hosts"]);
    assert_contains(
        &said(&takeover(&site, "").output().unwrap()),
        &["already runs hive"],
    );

    println!("networks");
    let host = site.host("p-hive0");
    assert_contains(
        &host.sh("ip route; ip link show eth0.30; resolvectl dns"),
        &[
            "default via 10.0.2.2",
            "198.18.0.0/24 via 198.51.100.1 dev eth0.30",
            "mtu 1400",
            "10.0.2.53",
            "192.168.77.0/24 dev eth1",
            "203.0.113.0/25 dev eth2",
        ],
    );
    host.sh("systemd-run systemd-socket-activate --accept --inetd -l 9000 echo open");
    vm.wait_until("the internal port", Duration::from_secs(60), || {
        Ok::<_, Infallible>(stock::greeting(internal))
    })
    .unwrap();
    assert_eq!(stock::greeting(vm.forwarded(9000).unwrap()), None);

    println!("volumes");
    nfs::check(&site);
    assert_contains(
        &host.sh("pvs --separator : -o pv_name,vg_name; lvs --separator : -o vg_name,lv_name"),
        &["/dev/vdc1:drbdvg", "/dev/vdb1:fast", "fast:ssd"],
    );
    drop(vm);
    drop(ManuallyDrop::into_inner(site));
}
