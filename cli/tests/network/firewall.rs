use hive_firstboot::etc_layer::{SiteLayer, render};
use hive_inventory::seed::{Seed, SignedSeed};
use hive_testkit::{Namespace, Switch, missing, skip};

use crate::{load_firewall, load_rules, machine, sh};

/// The ports that the firewall lets through. Nothing listens, so those refuse the connection and the others time out.
fn open(client: &Namespace, address: &str) -> String {
    let script = format!(
        "for port in 80 8080 61001 5000 9100 10050 10514; do
            LC_ALL=C timeout 3 bash -c \": </dev/tcp/{address}/$port\" 2>&1 | grep -q refused && echo $port &
         done | sort -n | xargs"
    );
    sh(client, &script).trim().to_owned()
}

#[test]
fn the_setting_opens_host_ports_to_containers() {
    if let Some(reason) = missing(&["nft"]) {
        return skip(reason);
    }
    let (network, bridge) = (Switch::new(), Switch::new());
    let host = machine(&network, "host", "192.0.2.4/24");
    let peer = machine(&network, "peer", "192.0.2.5/24");
    let container = machine(&bridge, "container", "172.18.0.2/24");
    let (host_pid, container_pid) = (host.pid().to_string(), container.pid().to_string());
    bridge.ip(&[
        "link",
        "add",
        "port",
        "netns",
        &host_pid,
        "type",
        "veth",
        "peer",
        "name",
        "eth1",
        "netns",
        &container_pid,
    ]);
    sh(
        &container,
        "ip link delete eth0; ip link set eth1 up; ip address add 172.18.0.2/24 dev eth1; ip route add default via 172.18.0.1",
    );
    sh(&host, "ip link add docker0 up type bridge; ip link set port master docker0 up; ip address add 172.18.0.1/24 dev docker0
        echo 1 >/proc/sys/net/ipv4/ip_forward
        nft 'add table ip nat; add chain ip nat outgoing { type nat hook postrouting priority 100; masquerade; }'");
    for machine in [&host, &peer] {
        load_firewall(machine, "{container_ports: [9100, 10050]}");
    }
    for address in ["192.0.2.4", "192.0.2.5"] {
        assert_eq!(open(&container, address), "5000 9100 10050 10514");
    }
}

#[test]
fn the_setting_opens_host_ports_and_restricts_published_ports() {
    if let Some(reason) = missing(&["nft"]) {
        return skip(reason);
    }
    let switch = Switch::new();
    let host = machine(&switch, "host", "192.0.2.4/24");
    let peer = machine(&switch, "peer", "192.0.2.5/24");
    let office = machine(&switch, "office", "198.51.100.7/24");
    let outside = machine(&switch, "outside", "203.0.113.9/24");
    let _container = machine(&switch, "container", "172.18.0.2/24");
    sh(&outside, "ip address add 2001:db8::9/64 dev eth0 nodad");
    // Ports 80, 8080 and 61001 are published by destination NAT, as Docker does it.
    sh(&host, "ip address add 2001:db8::4/64 dev eth0 nodad
        echo 1 >/proc/sys/net/ipv4/ip_forward
        nft add table ip nat
        nft 'add chain ip nat incoming { type nat hook prerouting priority -100; tcp dport { 80, 8080, 61001 } dnat to 172.18.0.2:81; }'
        nft 'add chain ip nat outgoing { type nat hook postrouting priority 100; ct status dnat masquerade; }'");
    let from_peer = "80 5000 8080 10050 10514 61001";
    let restricted = "{published_ports: below-10000, allow: [{ports: [8080, 61000-61009], from: [198.51.100.0/24, 'fd00::/8']}]}";
    for (setting, expected) in [
        ("{}", [from_peer, "80 8080", "80 8080", ""]),
        (
            "{published_ports: public}",
            [from_peer, "80 8080 61001", "80 8080 61001", ""],
        ),
        (restricted, [from_peer, "80 8080 61001", "80", ""]),
        (
            "{published_ports: private, allow: [{ports: [80, 9100, 53/udp]}]}",
            [
                "80 5000 8080 9100 10050 10514 61001",
                "80 9100",
                "80 9100",
                "80 9100",
            ],
        ),
    ] {
        load_firewall(&host, setting);
        let clients = [
            (&peer, "192.0.2.4"),
            (&office, "192.0.2.4"),
            (&outside, "192.0.2.4"),
            (&outside, "2001:db8::4"),
        ];
        let actual = std::thread::scope(|scope| {
            clients
                .map(|(client, address)| scope.spawn(move || open(client, address)))
                .map(|probe| probe.join().unwrap())
        });
        assert_eq!(actual, expected, "{setting}");
    }
}

#[test]
fn with_wireguard_a_second_address_does_not_trust_the_address_of_a_peer() {
    if let Some(reason) = missing(&["nft"]) {
        return skip(reason);
    }
    let switch = Switch::new();
    let host = machine(&switch, "host", "192.0.2.4/32");
    let peer = machine(&switch, "peer", "198.51.100.4/32");
    let _container = machine(&switch, "container", "172.18.0.2/24");
    sh(&host, "ip address add 203.0.113.4/32 dev eth0; echo 1 >/proc/sys/net/ipv4/ip_forward
        ip address add 172.18.0.1/24 dev eth0
        nft add table ip nat
        nft 'add chain ip nat incoming { type nat hook prerouting priority -100; tcp dport { 80, 8080 } dnat to 172.18.0.2:81; }'
        nft 'add chain ip nat outgoing { type nat hook postrouting priority 100; ct status dnat masquerade; }'");
    for (is_encrypted, expected) in [
        (false, ["80 5000 8080 10050 10514", "80 8080"]),
        (true, ["", "80"]),
    ] {
        let definition = format!(
            "plugin: hive_inventory\nname: a.example\nstages:\n  private: {{provider: prepared, separate_repository: false, \
             ip_address_list: [192.0.2.4, 198.51.100.4], encryption: {{network: {is_encrypted}}}, \
             firewall: {{published_ports: private, allow: [{{ports: 80}}]}}}}\n"
        );
        let site = tempfile::tempdir().unwrap();
        hive_testkit::host::write(&site.path().join("inventory/hive.yml"), &definition);
        let mut hive = std::process::Command::new(env!("CARGO_BIN_EXE_hive"));
        let hive = hive
            .current_dir(&site)
            .args(["seed", "p-hive0", "--stdout"]);
        let signed: SignedSeed = serde_json::from_slice(&hive.output().unwrap().stdout).unwrap();
        let seed = Seed::from_json(&signed.seed).unwrap();
        let files = render(Some(&seed), &SiteLayer::default())
            .unwrap()
            .into_iter();
        let rules = files.filter(|file| file.path.ends_with(".nft"));
        let rules = String::from_iter(rules.map(|file| String::from_utf8(file.content).unwrap()));
        load_rules(&host, definition, &rules);
        assert_eq!(
            ["192.0.2.4", "203.0.113.4"].map(|address| open(&peer, address)),
            expected
        );
    }
}
