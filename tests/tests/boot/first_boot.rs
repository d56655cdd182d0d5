//! One host, from power-on to a power cut and a second start.

use hive_tests::Site;

#[test]
fn a_host_boots_and_runs_a_container() {
    first_boot(&Site::alone());
}

/// Boots the host, checks it, and leaves files and a container on it. Returns its machine ID.
fn first_boot(site: &Site) -> String {
    let host = site.host("p-hive0");
    host.run();
    let status = host.ready();
    assert!(status.root_verified, "{status:?}");
    let boot = status.boot.unwrap();
    assert!(boot.first_boot);
    assert_eq!(
        (boot.slot.as_str(), status.host.as_str()),
        ("root-a", "p-hive0")
    );
    assert_eq!(boot.image.root_hash, site.json(&["bake"])["root_hash"]);

    let root = host.sh("findmnt -no FSTYPE,OPTIONS /");
    assert!(root.starts_with("erofs ro"), "{root}");
    let addresses = host.sh("ip -br addr");
    assert!(addresses.contains("192.168.77.4/24"), "{addresses}");
    assert_eq!(
        host.sh("getent hosts p-hive0.hive.example")
            .split_whitespace()
            .next(),
        Some("192.168.77.4")
    );
    let failed = host.sh("systemctl --failed --no-legend --plain");
    assert_eq!(failed, "", "failed units");
    let is_emulated = host.sh("cat /proc/cpuinfo").contains("TCG");
    assert_eq!(
        host.sh("cat /proc/$(systemctl show --value -p MainPID docker)/timerslack_ns"),
        if is_emulated { "4000000" } else { "50000" }
    );
    let slots = host.sh("lsblk -bnro NAME,SIZE,PARTLABEL /dev/vda");
    let labels: Vec<&str> = slots
        .lines()
        .filter_map(|l| l.split(' ').nth(2))
        .filter(|l| !l.is_empty())
        .collect();
    assert_eq!(
        labels,
        ["esp", "HIVE-SEED", "root-a", "root-b", "state"],
        "{slots}"
    );

    // A container from nothing but what is on the host: hived is a static program.
    host.sh("tar -C /usr/bin -c hived | docker import - tiny");
    host.sh("docker run --name keep tiny /hived --help");
    host.sh("echo by hand > /etc/by-hand; echo kept > /var/lib/kept; touch /home/admin/kept");
    let machine_id = host.sh("cat /etc/machine-id");
    assert_eq!(
        host.sh("findmnt -rno TARGET /dev/vda1 || true"),
        "",
        "the EFI system partition stays mounted"
    );
    let good = host.sh("mkdir -p /tmp/esp && mount -o ro /dev/vda1 /tmp/esp && ls /tmp/esp/EFI/Linux && umount /tmp/esp");
    assert_eq!(
        good,
        format!("hive_{}.efi", boot.image.image_version),
        "the boot entry is not marked as good"
    );
    machine_id
}

#[test]
fn a_host_becomes_ready_and_keeps_only_its_state() {
    let site = Site::alone();
    let machine_id = first_boot(&site);
    let host = site.host("p-hive0");
    host.sh("sync");
    let image = host.sh("tar -C /usr/bin -c hived bash | docker import - late");
    host.power_cut();
    host.run();
    assert!(!host.ready().boot.unwrap().first_boot);
    let help = host.sh(&format!("docker run --rm {image} /hived --help"));
    assert!(help.contains("hived"), "{help}");
    assert_eq!(
        host.sh("ls /etc/by-hand 2>&1 || true"),
        "ls: cannot access \"/etc/by-hand\": No such file or directory".replace('"', "'")
    );
    assert_eq!(host.sh("cat /var/lib/kept; ls /home/admin"), "kept\nkept");
    assert_eq!(
        host.sh("docker images -q tiny | wc -l; docker ps -aqf name=keep | wc -l"),
        "1\n1"
    );
    assert_eq!(host.sh("cat /etc/machine-id"), machine_id);
}

#[test]
fn only_a_tagged_volume_group_is_activated_when_its_disk_appears() {
    let site = Site::alone();
    first_boot(&site);
    let host = site.host("p-hive0");
    host.sh("set -e; cd /var/lib; for group in other own; do
        truncate -s 32M $group.raw; vgcreate $group $(losetup -f --show $group.raw); lvcreate -n data -l1 $group
        done; vgchange --addtag hive.activate own; sync");
    host.power_cut();
    host.run();
    host.ready();
    host.sh(r#"set -e; losetup -f /var/lib/other.raw; losetup -f /var/lib/own.raw; udevadm settle
        timeout 120 sh -c "while systemctl is-active lvm-activate-other lvm-activate-own; do sleep 1; done""#);
    let volumes =
        host.sh("echo $(lvs --noheadings --binary -o vg_name,lv_active_locally other own)");
    assert_eq!(volumes, "other 0 own 1");
}
