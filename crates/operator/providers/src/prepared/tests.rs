use hive_site::{SourceFile, StageName};
use hive_testkit::host::stdout;
use hive_testkit::networkd;

use super::*;

/// A server with a VLAN on a bond, a DHCP interface, an unused one, and Docker.
const SERVER: &[(&str, &str)] = &[
    ("connection", "203.0.113.9 50000 192.0.2.4 22"),
    ("architecture", "x86_64"),
    ("uefi", "/sys/firmware/efi"),
    ("kexec", "/sbin/kexec"),
    ("kexec-disabled", "0"),
    ("memory", "2000000"),
    ("available-memory", "1500000"),
    ("space", "1000000"),
    (
        "disks",
        "/dev/sda\t41943040\t512\t0\taa\tS1\tModel\t[/]\n/dev/sdb\t41943040\t512\t0\tbb\tS2\t\t[]",
    ),
    ("root", "/dev/mapper/root\n/dev/sda2\n/dev/sda"),
    ("interfaces", "eno1 igb\neth1 igb\neth2 igb"),
    (
        "links",
        r#"[
        {"ifname":"bond0.30","link":"bond0","mtu":1400,"linkinfo":{"info_kind":"vlan","info_data":{"id":30}},
         "addr_info":[{"local":"192.0.2.4","prefixlen":32,"scope":"global"},{"local":"fe80::1","prefixlen":64,"scope":"link"}]},
        {"ifname":"bond0","address":"02:00:00:00:00:09","linkinfo":{"info_kind":"bond","info_data":{"mode":"active-backup","miimon":100}}},
        {"ifname":"eno1","link_type":"ether","master":"bond0","address":"02:00:00:00:00:09","permaddr":"02:00:00:00:00:01"},
        {"ifname":"eth1","link_type":"ether","addr_info":[{"local":"10.1.0.7","prefixlen":24,"scope":"global","dynamic":true}]},
        {"ifname":"eth2","link_type":"ether"},
        {"ifname":"docker0","linkinfo":{"info_kind":"bridge"},"addr_info":[{"local":"172.17.0.1","prefixlen":16,"scope":"global"}]}]"#,
    ),
    (
        "routes",
        r#"[{"dst":"default","gateway":"198.51.100.1","dev":"bond0.30"},{"dst":"10.1.0.0/24","dev":"eth1","protocol":"kernel"}]"#,
    ),
    (
        "resolver",
        "nameserver 127.0.0.53\nnameserver 192.0.2.53\nsearch a.example",
    ),
];

fn check(
    changes: &[(&str, &str)],
    settings: &str,
    variables: &str,
) -> anyhow::Result<(Disk, Network)> {
    let definition = format!(
        "plugin: hive_inventory\nname: example\nstages:\n  private: {{provider: prepared, cidr: 192.0.2.0/24, number_of_hosts: 1, separate_repository: false, {settings}}}\n"
    );
    let files =
        [("hive", definition.as_str()), ("group_vars/all", variables)].map(|(name, text)| {
            SourceFile {
                path: format!("inventory/{name}.yml"),
                text: text.into(),
            }
        });
    let site = hive_site::parse(&files).unwrap().site;
    let stage = site.stage(&StageName::Private).unwrap();
    let facts = Facts(
        changes
            .iter()
            .chain(SERVER)
            .map(|(name, text)| format!("\n@@{name}\n{text}\n"))
            .collect(),
    );
    checks::check(stage, &stage.hosts()[0], &facts, ESTIMATE)
}

#[test]
fn the_disk_is_the_root_disk_unless_the_inventory_names_one() {
    assert_eq!(check(&[], "", "").unwrap().0.path, "/dev/sda");
    assert_eq!(
        check(&[], "machines: {p-hive0: {target: S2}}", "")
            .unwrap()
            .0
            .path,
        "/dev/sdb"
    );
}

#[test]
fn unsuitable_systems_are_refused() {
    for (section, text, expected) in [
        ("architecture", "aarch64", "x86-64"),
        ("uefi", "", "UEFI"),
        ("secure-boot", "   1", "Secure Boot"),
        ("hived", "/usr/bin/hived", "already runs hive"),
        ("kexec", "", "kexec-tools"),
        ("kexec-disabled", "1", "does not allow kexec"),
        ("kexec-disabled", "", "does not allow kexec"),
        ("memory", "900000", "of memory"),
        ("available-memory", "400000", "of available memory"),
        ("space", "1000", "/var/tmp"),
        ("root", "/dev/md0\n/dev/sda\n/dev/sdb", "is on 2 disks"),
        (
            "disks",
            "/dev/sda\t41943040\t512\t0\taa\t\t\t[]",
            "beyond `disk_size`",
        ),
        (
            "disks",
            "/dev/sda\t41943040\t4096\t0\taa\t\t\t[]",
            "4096-byte",
        ),
        (
            "disks",
            "/dev/sda\t9\t512\t0\taa\t\t\t[]\n/dev/sdb\t9\t512\t0\taa\t\t\t[]",
            "cannot distinguish",
        ),
        ("links", "", "iproute2"),
        (
            "routes",
            r#"[{"dst":"default","dev":"wg0"}]"#,
            "default route",
        ),
    ] {
        let error = check(&[(section, text)], "", "").unwrap_err().to_string();
        assert!(
            error.contains(expected) && error.lines().count() == 2,
            "{error}"
        );
    }
}

#[test]
fn settings_that_would_lose_the_host_are_refused() {
    for (settings, variables, expected) in [
        ("ip_address_list: [192.0.2.5]", "", "inventory address"),
        ("machines: {p-hive0: {serial: X}}", "", "serial number X"),
        ("machines: {p-hive0: {target: sdz}}", "", "matches 0 disks"),
        ("image: {kernel: cloud}", "", "driver igb"),
        ("", "hive_ssh_source_ips: [192.0.2.0/24]", "add 203.0.113.9"),
        ("", "hive_internal_net_if: eth7", "no interface eth7"),
    ] {
        let error = check(&[], settings, variables).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn the_network_is_kept() {
    let (_, network) = check(
        &[],
        "",
        "hive_auxiliary_networks: [{device_index: 1, ip: 10.2.0.1, cidr_width: 24}]",
    )
    .unwrap();
    let files = network.files();
    for (file, expected) in [
        (
            "15-takeover-eno1.link",
            "PermanentMACAddress=02:00:00:00:00:01\n\n[Link]\nName=eno1",
        ),
        ("15-takeover-eno1.network", "Bond=bond0"),
        (
            "15-takeover-bond0.netdev",
            "Mode=active-backup\nMIIMonitorSec=100ms",
        ),
        ("15-takeover-bond0.network", "VLAN=bond0.30"),
        ("15-takeover-bond0.30.netdev", "Id=30"),
        (
            "15-takeover-bond0.30.network",
            "Address=192.0.2.4/32\n\n[Route]\nDestination=0.0.0.0/0\nGateway=198.51.100.1\nGatewayOnLink=yes",
        ),
        (
            "15-takeover-eth1.network",
            "RequestAddress=10.1.0.7\nUseGateway=no\n\n[Address]\nAddress=10.2.0.1/24",
        ),
        ("30-takeover-eth2.network", "Unmanaged=yes"),
    ] {
        let text = &files[&format!("systemd/network/{file}")];
        assert!(text.contains(expected), "{file}: {text}");
    }
    assert_eq!(
        files["systemd/resolved.conf.d/20-takeover.conf"],
        "[Resolve]\nDNS=192.0.2.53\nDomains=a.example\n"
    );
    assert_eq!(files.len(), 9);
    assert!(network.warnings[0].contains("docker0"));
}

#[test]
fn every_default_route_is_kept() {
    let on_vlan = "Destination=0.0.0.0/0\nGateway=198.51.100.1\nGatewayOnLink=yes";
    for (route, expected, shown) in [
        (
            r#""gateway":"198.51.100.1","protocol":"kernel""#,
            on_vlan,
            "via 198.51.100.1 on bond0.30",
        ),
        (
            r#""gateway":"198.51.100.1","protocol":"bird""#,
            on_vlan,
            "via 198.51.100.1 on bond0.30",
        ),
        (
            r#""via":{"family":"inet6","host":"fe80::1"}"#,
            "Destination=0.0.0.0/0\nGateway=fe80::1\n",
            "via fe80::1 on bond0.30",
        ),
        // An infinite lease, whose address is not marked dynamic.
        (
            r#""gateway":"192.0.2.1","protocol":"dhcp","metric":100"#,
            "RequestAddress=192.0.2.4\nRouteMetric=100",
            "via 192.0.2.1 on bond0.30, from DHCP",
        ),
    ] {
        let routes = format!(r#"[{{"dst":"default","dev":"bond0.30",{route}}}]"#);
        let (_, network) = check(&[("routes", &routes)], "", "").unwrap();
        let text = &network.files()["systemd/network/15-takeover-bond0.30.network"];
        assert!(text.contains(expected), "{text}");
        assert_eq!(
            Vec::from_iter(network.routes()),
            [format!("0.0.0.0/0 {shown}")]
        );
    }
}

#[test]
fn a_default_route_that_cannot_be_kept_is_refused() {
    for (section, route, is_refused) in [
        ("routes", r#""dev":"eth2","gateway":"198.51.100.1""#, true),
        (
            "routes",
            r#""nexthops":[{"gateway":"192.0.2.1","dev":"eth1"}]"#,
            true,
        ),
        ("routes6", r#""dev":"sit1""#, true),
        ("routes6", r#""type":"unreachable","dev":"lo""#, false),
    ] {
        let routes = format!(r#"[{{"dst":"default",{route}}}]"#);
        assert_eq!(
            check(&[(section, &routes)], "", "").is_err(),
            is_refused,
            "{route}"
        );
    }
}

#[test]
fn a_card_in_use_needs_its_firmware() {
    let used = [("interfaces", "eno1 bnx2x\neth1 igb\neth2 igb")];
    let error = check(&used, "image: {firmware: []}", "")
        .unwrap_err()
        .to_string();
    assert!(error.contains("add `firmware-bnx2x`"), "{error}");
    check(&used, "", "").unwrap();
    check(&[("interfaces", "eno1 igb\neth1 igb\neth2 bnx2x")], "", "").unwrap();
}

const PEERS: [&str; 3] = ["192.0.2.5", "198.51.100.4", "10.1.0.5"];

/// Inspects a system that `setup` configures. If it passes, networkd has to give a new one the same routes.
fn take_over(setup: &str) -> Option<anyhow::Result<Network>> {
    let cards = ["eno1", "eno2"];
    let (old, new) = (networkd::machine(&cards)?, networkd::machine(&cards)?);
    stdout(old.shell(&format!(
        "ip link set eno1 up; ip link set eno2 up; {setup}"
    )));
    let probe = include_str!("probe.sh");
    // The machine's disks are no part of this.
    let probe = probe.replace("section disks disks", "");
    let connection = "203.0.113.9 50000 192.0.2.4 22";
    let facts = Facts(stdout(old.within(&[
        "sh",
        "-euc",
        &probe,
        "sh",
        "",
        &PEERS.join(" "),
        connection,
    ])));
    let sections =
        ["links", "routes", "routes6", "rules", "paths"].map(|name| (name, facts.text(name)));
    let sections = [&sections[..], &[("interfaces", "eno1 igb\neno2 igb")]].concat();
    let checked = check(&sections, "", "").map(|(_, network)| network);
    if let Ok(network) = &checked {
        networkd::start(&new, network.files());
        for peer in PEERS {
            assert_eq!(
                networkd::route(&new, peer),
                networkd::route(&old, peer).replace(" table 7", ""),
                "{setup}"
            );
        }
    }
    Some(checked)
}

#[test]
fn networkd_gives_each_peer_the_route_that_it_had() {
    let subnet = "ip address add 192.0.2.4/26 dev eno1; ip route add default via 192.0.2.1";
    let single =
        "ip address add 192.0.2.4/32 dev eno1; ip route add default via 100.64.0.1 dev eno1 onlink";
    for (setup, shown) in [
        // Hetzner's Debian, and its point-to-point form.
        (
            format!("{subnet}; ip route prepend 192.0.2.0/26 via 192.0.2.1"),
            "192.0.2.5 via 192.0.2.1 on eno1",
        ),
        (
            "ip address add 192.0.2.4 peer 192.0.2.1 dev eno1; ip route add default via 192.0.2.1"
                .into(),
            "192.0.2.1 directly on eno1",
        ),
        // A route that never applied.
        (
            format!("{subnet}; ip route append 192.0.2.0/26 via 192.0.2.1"),
            "192.0.2.5 directly on eno1",
        ),
        // OVH, with an additional address and with a private network.
        (
            format!("{single}; ip address add 203.0.113.4/32 dev eno1"),
            "192.0.2.5 via 100.64.0.1 on eno1",
        ),
        (
            format!("{single}; ip address add 10.1.0.4/24 dev eno2"),
            "10.1.0.5 directly on eno2",
        ),
    ] {
        let Some(network) = take_over(&setup) else {
            return;
        };
        let paths = network.unwrap().kept_paths;
        assert!(
            paths.len() == 5 && paths.contains(&shown.into()),
            "{paths:?}"
        );
    }
}

#[test]
fn a_takeover_that_would_change_the_route_to_a_peer_is_refused() {
    let subnet = "ip address add 192.0.2.4/26 dev eno1; ip route add default via 192.0.2.1";
    let policy = "ip route add default via 192.0.2.1 table 7; ip rule add to 192.0.2.5 table 7";
    let tunnel = "ip link add vpn up type bridge; ip address add 10.1.0.4/24 dev vpn";
    for (setup, expected, repair) in [
        (
            policy,
            "192.0.2.5 is reached via 192.0.2.1 on eno1, and would be reached directly on eno1",
            "192.0.2.5 via 192.0.2.1",
        ),
        (
            tunnel,
            "10.1.0.5 is reached directly on vpn, and would be reached via 192.0.2.1",
            "10.1.0.5 via 192.0.2.2",
        ),
    ] {
        let Some(refused) = take_over(&format!("{subnet}; {setup}")) else {
            return;
        };
        let error = refused.unwrap_err().to_string();
        assert!(
            error.contains(expected) && error.contains("`ip route replace`"),
            "{error}"
        );
        take_over(&format!("{subnet}; {setup}; ip route replace {repair}"))
            .unwrap()
            .unwrap();
    }
}
