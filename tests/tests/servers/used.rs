//! A used machine: other systems' disks, two ports on one LAN, a hardware clock that is ahead, and no time server.

use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use hive_qemu::{Interface, Vm, VmConfig};
use hive_tests::install::{Installer, cdrom, empty_disk};
use hive_tests::swarm::eventually;
use hive_tests::{Site, cloud_guest, is_root, said, skipped};
use serde_json::json;

use crate::{assert_line, card, load_image, sh, site};

const HOST: &str = "p-hive0";
const STAGE: &str = "
    provider: prepared
    cidr: 192.168.10.0/24
    ip_address_list: [192.168.10.4]
    image: {firmware: [], kernel_arguments: [modprobe.blacklist=iTCO_wdt]}";
const KINDS: [&str; 5] = ["ceph", "lvm", "md", "zfs", "windows"];
const LAN: &str =
    "ip link add lan type bridge; ip address add 192.168.10.1/24 dev lan; ip link set lan up
    for tap in tap0 tap1; do ip tuntap add $tap mode tap; ip link set $tap master lan up; done";
/// The second port gets the cluster address.
const DHCP: &str = "--pdeathsig KILL dnsmasq --no-daemon --conf-file=/dev/null --port=0 --no-ping --leasefile-ro --dhcp-authoritative \
    --dhcp-range=192.168.10.0,static --dhcp-host=52:54:00:00:00:00,192.168.10.99,1d --dhcp-host=52:54:00:00:00:01,192.168.10.4,2m";

#[test]
#[ignore = "suite used"]
fn a_used_machine_becomes_a_host() {
    if !is_root() {
        return skipped("a network namespace and loop devices require root");
    }
    let site = &site(STAGE);
    let mut config = VmConfig::new(HOST, site.path(HOST))
        .memory(1536)
        .disk(empty_disk(site, "system.raw", 16, Interface::Virtio));
    config.disks.extend(
        KINDS.map(|kind| {
            empty_disk(site, &format!("{kind}.raw"), 2, Interface::Virtio).serial(kind)
        }),
    );
    std::fs::write(site.path("disks.sh"), include_str!("used_disks.sh")).unwrap();
    sh(site, "unshare --mount-proc --pid --fork sh -e disks.sh");
    site.ok(&["bake", "--format", "iso"]);
    sh(
        site,
        "cp .hive/private/images/hive.iso install.iso; grep -q hid-apple.ko install.iso",
    );
    site.ok(&["seed", "--all", "--into", "install.iso"]);

    cloud_guest::isolate();
    sh(site, LAN);
    let mut dhcp = Command::new("setpriv")
        .args(DHCP.split(' '))
        .spawn()
        .unwrap();
    let mut hardware = [
        card(0, "e1000e"),
        card(1, "virtio-net-pci,speed=100,duplex=full"),
    ]
    .concat();
    hardware.extend([
        "-rtc".into(),
        sh(site, "date -u -d '+9 hours' +base=%FT%T").trim().into(),
    ]);
    install(site, &config, &hardware);
    let vm = Vm::start_with_arguments(config, &hardware).unwrap();
    wipe_disks(site);
    site.ok(&["setup-hosts"]);
    check_clock(site);
    dhcp.kill().and_then(|()| dhcp.wait()).unwrap();
    check_ports(site);
    // Like a virtual IP, this becomes the primary address when the lease ends.
    site.host(HOST)
        .sh("ip address add 192.168.10.100/24 dev enp0s4");
    check_idle_connections(site);
    check_doctor(site, &vm);

    let host = site.host(HOST);
    let restored = || {
        host.try_sh(r#"ip -4 address | grep "10.4/24 metric 2378" && ip route get 192.168.10.5 | grep "src 192.168.10.4""#)
    };
    eventually("the end of the lease", restored);
    check_hung_card(site);
    host.sh("sync");
    vm.reset().unwrap();
    eventually("a boot without DHCP", restored);
    eventually("the swarm and the pool", || {
        host.try_sh("docker node ls | grep Ready && dmsetup ls | grep drbdpool")
    });
    check_clock(site);
}

fn install(site: &Site, config: &VmConfig, hardware: &[String]) {
    let modified = || sh(site, "stat -c %y *.raw");
    let before = modified();
    let installer = Installer::start(
        config,
        &[hardware, &cdrom(&site.path("install.iso"))].concat(),
    );
    installer.answer("type `check`", "check");
    installer.answer("nothing was written", "");
    installer.expect("`erase NAME`");
    assert_eq!(modified(), before);
    installer.answer("`erase NAME`", "erase vda");
    println!("{}", installer.console());
    installer.finish();
}

fn wipe_disks(site: &Site) {
    let host = site.host(HOST);
    let status_with = |text: &str| {
        eventually(text, || {
            std::thread::sleep(Duration::from_secs(10));
            let status = said(&site.hive(&["status"]));
            if status.contains(text) {
                Ok(status)
            } else {
                Err(status)
            }
        })
    };
    let status = status_with("disks wipe");
    println!("{status}");
    // The operator looks at the old volumes. The service would take the first empty disk.
    host.sh(r#"set -e; test -z "$(dmsetup ls | grep -e ceph -e pve)"; systemctl stop hive-disks; vgchange -ay ceph-x pve"#);
    let commands = status.split('`').filter(|text| text.contains("disks wipe"));
    let commands = Vec::from_iter(commands.map(|text| Vec::from_iter(text.split(' ').skip(1))));
    assert_eq!(commands.len(), KINDS.len());
    commands.iter().for_each(|command| drop(site.ok(command)));
    host.sh("systemctl start hive-disks");
    assert_eq!(
        status_with("more than one disk")
            .matches("eligible")
            .count(),
        KINDS.len()
    );
    host.sh("for disk in c d e f; do echo used | dd of=/dev/vd$disk conv=fsync; done");
    eventually("the pool", || {
        std::thread::sleep(Duration::from_secs(10));
        host.try_sh("dmsetup ls | grep drbdpool_tdata")
    });
    for (arguments, message) in [
        ("vdb", "holds hive's data"),
        ("vdb --force", "is in use"),
        ("vda --force", "boot disk"),
    ] {
        assert_line(
            &host
                .try_sh(&format!("hived disks wipe /dev/{arguments}"))
                .unwrap_err(),
            &[message],
        );
    }
}

fn check_clock(site: &Site) {
    let host = site.host(HOST);
    let time: u64 = host.sh("date +%s").parse().unwrap();
    assert!(
        time.abs_diff(UNIX_EPOCH.elapsed().unwrap().as_secs()) < 600,
        "{time}"
    );
    host.sh("cd /var/lib/docker/swarm/certificates; openssl verify -CAfile swarm-root-ca.crt swarm-node.crt");
}

fn check_ports(site: &Site) {
    let host = site.host(HOST);
    assert_line(&host.sh("cat /proc/consoles"), &["tty0", "(EC"]);
    assert_line(
        &host.sh("nft add element inet hive peers4 { 192.168.10.1 }; ip route get 192.168.10.1"),
        &["src 192.168.10.4"],
    );
    // A peer reaches the host whichever port it has in its ARP cache.
    sh(site, "for port in 0 1; do ip neighbor replace 192.168.10.4 lladdr 52:54:00:00:00:0$port dev lan; ping -c 1 -w 20 192.168.10.4; done
        ip neighbor delete 192.168.10.4 dev lan");
}

fn check_idle_connections(site: &Site) {
    let host = site.host(HOST);
    load_image(site, HOST);
    host.sh("docker network create -d overlay --attachable inner && docker run -d --network inner web:1");
    eventually("the timeout", || {
        host.try_sh(
            "nsenter --net=$(echo /run/docker/netns/lb_*) ipvsadm -l --timeout | grep 432000",
        )
    });
}

fn check_hung_card(site: &Site) {
    let host = site.host(HOST);
    let card = "cd /sys/bus/pci/drivers/e1000e";
    let index = host.sh(&format!(r#"{card}; cat 0*/net/*/ifindex; for _ in $(seq 10); do echo e1000e 0* eno1: Detected Hardware Unit Hang: >/dev/kmsg; done"#));
    eventually("the rebind", || {
        host.try_sh(&format!(r#"{card}; grep -vx {index} 0*/net/*/ifindex && ethtool -k $(ls 0*/net) | grep "tcp-segmentation-offload: off""#))
    });
}

fn check_doctor(site: &Site, vm: &Vm) {
    let throttle = |writes: u32| {
        let limits = json!({"id": "disk1/virtio-backend", "bps": 0, "bps_rd": 0, "bps_wr": 0, "iops": 0, "iops_rd": 0, "iops_wr": writes});
        vm.execute("block_set_io_throttle", limits).unwrap();
    };
    assert_line(&site.ok(&["doctor", "hardware"]), &["drbdpool", " ok "]);
    throttle(20);
    let report = site.ok(&["doctor", "hardware"]);
    throttle(0);
    println!("{report}");
    for finding in [
        "drbdpool",
        "100 Mbit/s",
        "Software Watchdog",
        "health unknown",
    ] {
        assert_line(&report, &["warning", finding]);
    }
    assert_line(&report, &["UEFI", " ok "]);
    site.host(HOST)
        .sh("! { lvs; ls /sys/firmware/efi/efivars; } | grep -i doctor");
}
