//! Two hosts with WireGuard, and a capture of the cable between them.

use std::fs;
use std::path::Path;

use hive_tests::cluster::Cluster;
use hive_tests::image::{Image, Images};
use hive_tests::swarm::eventually;
use hive_tests::{Site, cloud_guest, said};

use crate::{contains, found_in};

pub const HOSTS: [&str; 2] = ["p-hive0", "p-hive1"];
const SERVICES: &str = "plugin: hive_services
services:
  server:
    image: box:1
    labels: {HIVE_VIP: 192.168.77.100, HIVE_DNAT_PORTS: '80'}
    placement: {constraints: [node.hostname == p-hive0]}
    volumes:
    - {source: data, target: /data, type: volume, drbd: {fstype: ext4, size: 32M}}
  client:
    image: box:1
    placement: {constraints: [node.hostname == p-hive1]}
";

/// Two hosts that form a swarm, with this value of `encryption`.
pub fn hosts(encryption: &str) -> Cluster {
    let site = Site::new();
    // A single manager keeps its role however slow the VMs are.
    site.edit(
        "number_of_hosts: 3",
        "number_of_hosts: 2\n    number_of_managers: 1\n    repository_host: p-hive1",
    );
    site.edit(
        "\nstages:\n",
        &format!("\nencryption: {encryption}\nstages:\n"),
    );
    fs::write(site.path("inventory/services.yml"), SERVICES).unwrap();
    site.ok(&["set", "zabbix", "false"]);
    println!("== bake");
    site.ok(&["bake"]);
    cloud_guest::isolate();
    println!("== first boot");
    site.ok(&["run", "--no-wait"]);
    site.joined();
    Cluster::of(site)
}

fn start() -> Cluster {
    let cluster = hosts("{network: true}");
    let image = Image {
        tag: "box:1",
        version: "served",
    };
    let program = Path::new(env!("CARGO_BIN_EXE_record-writer"));
    cluster.give(&Images::with_program(&[image], program), &HOSTS);
    println!("== deployment");
    for phase in ["build-networks", "build-volumes", "deploy-services"] {
        cluster.ok(&[phase]);
    }
    cluster
        .switch()
        .capture(HOSTS[0], &cluster.path("capture.pcap"))
        .unwrap();
    cluster
}

/// Writes a marker to the mirrored volume and fetches another over the overlay. Returns those that the cable showed.
fn exposed(cluster: &Cluster, round: &str) -> Vec<&'static str> {
    let markers = ["volume", "overlay"].map(|kind| (kind, format!("{kind}-marker-{round}")));
    let [(_, volume), (_, overlay)] = &markers;
    cluster.sh(
        HOSTS[0],
        &format!(
            "inside server sh -c 'yes {volume} | head -c 100000 >/data/marker; sync; yes {overlay} | head -c 3000000 >/www/large'"
        ),
    );
    let fetch = "inside client timeout 120 wget -q -O - http://server/large | wc -c";
    assert_eq!(cluster.sh(HOSTS[1], fetch), "3000000");
    let capture = cluster.path("capture.pcap");
    assert!(capture.metadata().unwrap().len() > 3_000_000);
    let is_exposed = |marker: &String| !found_in(&capture, std::slice::from_ref(marker)).is_empty();
    let exposed = markers.iter().filter(|(_, marker)| is_exposed(marker));
    exposed.map(|(kind, _)| *kind).collect()
}

/// Runs `change`, during which the hosts must not lose each other for long enough to fail over.
fn without_outage(cluster: &Cluster, change: impl FnOnce()) {
    cluster.sh(HOSTS[0], "systemd-run -q --collect -u probe -p KillSignal=INT -p StandardOutput=truncate:/run/probe ping -q 192.168.77.5");
    change();
    let counts = cluster.sh(
        HOSTS[0],
        "systemctl stop probe; awk '/transmitted/ {print $1, $4}' /run/probe",
    );
    let [sent, received] =
        [0, 1].map(|n| counts.split(' ').nth(n).unwrap().parse::<u32>().unwrap());
    println!("{received} of {sent} pings returned");
    assert!(received > 0 && sent - received <= 3);
}

pub fn switch(cluster: &Cluster, is_on: bool) {
    let [from, to] = [!is_on, is_on].map(|value| format!("network: {value}"));
    edit(cluster, &from, &to);
    contains(
        &said(&cluster.hive(&["keys", "rotate", "ca"])),
        "run `hive setup-hosts` first",
    );
    without_outage(cluster, || cluster.joined());
}

#[test]
#[ignore = "suite wireguard"]
fn traffic_between_hosts_is_unreadable_only_with_the_setting() {
    let cluster = &Cluster::running().unwrap_or_else(start);
    println!("== a new stage");
    assert_eq!(exposed(cluster, "new"), [""; 0]);
    contains(&cluster.ok(&["doctor", "network"]), "1440");
    cluster.sh(
        HOSTS[1],
        "same 1390 $(inside client cat /sys/class/net/eth0/mtu)",
    );
    cluster.sh(HOSTS[1], "within 60 says 192.168.77.100/version served");

    println!("== turned off");
    switch(cluster, false);
    cluster.each(&HOSTS, "test ! -e /sys/class/net/hive-wg");
    assert_eq!(exposed(cluster, "off"), ["volume", "overlay"]);

    println!("== turned on");
    switch(cluster, true);
    assert_eq!(exposed(cluster, "on"), [""; 0]);

    rotate_keys(cluster);
    fail_closed(cluster);
    add_and_replace_a_host(cluster);
}

fn add_and_replace_a_host(cluster: &Cluster) {
    const NEW: &str = "p-hive2";
    let joins = || {
        cluster.power_on(NEW);
        cluster.joined();
        let script = "for peer in 4 5; do ping -c 1 -W 30 192.168.77.$peer; done
            same 2 $(wg show hive-wg latest-handshakes | grep -cv '\\s0$')";
        cluster.sh(NEW, script);
    };
    println!("== an added host");
    edit(cluster, "number_of_hosts: 2", "number_of_hosts: 3");
    without_outage(cluster, joins);

    println!("== a replaced host");
    cluster.vm(NEW).power_cut().unwrap();
    fs::remove_file(cluster.path(".hive/private/run/p-hive2/disk.raw")).unwrap();
    joins();
}

fn edit(cluster: &Cluster, from: &str, to: &str) {
    let path = cluster.path("inventory/hive.yml");
    let text = fs::read_to_string(&path).unwrap();
    contains(&text, from);
    fs::write(path, text.replace(from, to)).unwrap();
}

fn rotate_keys(cluster: &Cluster) {
    println!("== a stage directory without a key");
    let path = cluster.path(".hive/private/hosts/p-hive1/wireguard-key");
    let key = fs::read(&path).unwrap();
    fs::remove_file(&path).unwrap();
    let refusal = said(&cluster.hive(&["setup-hosts"]));
    crate::follow_advice(&cluster.path(""), &refusal, "lacks the WireGuard key");
    assert!(fs::read(&path).unwrap() == key);

    println!("== new keys");
    let shared = || {
        cluster.each(
            &HOSTS,
            "wg show hive-wg preshared-keys | cut -f 2 | sha256sum",
        )
    };
    let before = shared();
    without_outage(cluster, || drop(cluster.ok(&["keys", "rotate", HOSTS[1]])));
    let after = shared();
    assert!(after[0] == after[1] && after != before);
}

fn fail_closed(cluster: &Cluster) {
    println!("== without the tunnel");
    let send = "echo clear-marker >/dev/udp/192.168.77.4/10514 || true";
    cluster.sh(HOSTS[1], &format!("ip link delete hive-wg; {send}"));
    assert_eq!(
        found_in(&cluster.path("capture.pcap"), &["clear-marker".into()]),
        [""; 0]
    );
    // Without its own rules, the host sends in clear text, and its peer refuses that.
    let dropped = "nft list chain inet hive beside_tunnel | grep -o 'packets [0-9]*'";
    let before = cluster.sh(HOSTS[0], dropped);
    cluster.sh(
        HOSTS[1],
        &format!("nft flush chain inet hive tunnel_out; {send}; systemctl reload hive-firewall"),
    );
    assert_ne!(cluster.sh(HOSTS[0], dropped), before);
    contains(
        &said(&cluster.hive(&["doctor", "network"])),
        "the WireGuard tunnel is down",
    );
    let advice = "systemctl restart systemd-networkd";
    eventually("the status to show the tunnel", || {
        let status = said(&cluster.hive(&["status"]));
        status.contains(advice).then_some(()).ok_or(status)
    });
    cluster.sh(
        HOSTS[1],
        &format!("{advice}; within 30 ping -c 1 -W 2 192.168.77.4"),
    );
}
