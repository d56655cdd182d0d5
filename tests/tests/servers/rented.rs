//! Two servers in one public subnet and a witness in another, each with a second address. The test's namespace is
//! their router, and a neighbor of each. Like a provider's, it forwards only frames that are addressed to it.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::net::TcpStream;
use std::process::Stdio;
use std::time::Duration;
use std::{fs, thread};

use hive_qemu::Vm;
use hive_tests::swarm::eventually;
use hive_tests::{Site, cloud_guest, is_root, said, skipped};

use crate::{assert_line, card, flashed, load_image, sh, site};

const HOSTS: [&str; 3] = ["p-hive0", "p-hive1", "p-hive2"];
const ADDRESSES: [&str; 3] = ["192.0.2.4", "192.0.2.5", "203.0.113.4"];
const SECOND_ADDRESSES: [&str; 3] = ["198.51.100.4", "198.51.100.5", "198.51.100.6"];
const GATEWAYS: [&str; 3] = ["192.0.2.1", "192.0.2.1", "203.0.113.1"];
const STAGE: &str = "
    provider: kickstart
    ip_address_list: &addresses [192.0.2.4, 192.0.2.5, 203.0.113.4]
    witness: p-hive2
    repository_host: p-hive2
    image: {kernel: cloud, software_watchdog: true}
    firewall: {published_ports: private, allow: [{ports: 8080}]}
    machines:
      p-hive0: {gateway: 192.0.2.1, interfaces: {port: '52:54:00:00:00:00'}}
      p-hive1: {gateway: 192.0.2.1, interfaces: {port: '52:54:00:00:00:01'}}
      p-hive2: {gateway: 203.0.113.1, interfaces: {port: '52:54:00:00:00:02'}, netmask: 255.255.255.255}
    kickstart_config:
      iso_dest: install.iso
      networks:
        - {interface: uplink, bonding_interfaces: port, bond_mode: active-backup, mtu: 1400, ips: *addresses,
           netmask: 255.255.255.0, routes: [{to: 10.99.0.0/16, via: 10.98.0.1}, {to: 192.0.2.0/24, via: 192.0.2.1}]}
        - {interface: uplink, ips: [198.51.100.4, 198.51.100.5, 198.51.100.6], netmask: 255.255.255.255}";
const SERVICES: &str = "{plugin: hive_services, services: {web: {image: 'web:1', mode: global, ports: ['8080:80', '8081:80']}}}";
/// It forwards only WireGuard, and the traffic of the second addresses.
const ROUTER: &str = "echo 1 >/proc/sys/net/ipv4/ip_forward
    ip rule add priority 1 iif lo lookup main
    ip rule add priority 2 ipproto udp dport 2378 lookup main
    ip rule add priority 2 to 198.51.100.0/24 lookup main
    ip rule add priority 2 from 198.51.100.0/24 lookup main
    ip rule add priority 3 blackhole";

#[test]
#[ignore = "suite rented"]
fn two_servers_and_a_witness_lose_no_write() {
    if !is_root() {
        return skipped("a network namespace requires root");
    }
    let site = &site(STAGE);
    fs::write(site.path("inventory/services.yml"), SERVICES).unwrap();
    site.ok(&["check", "--strict"]);
    site.ok(&["bake"]);
    cloud_guest::isolate();
    sh(site, ROUTER);
    // Each server has a link of its own, and the router responds to no ARP request for a neighbor.
    for (index, gateway) in GATEWAYS.iter().enumerate() {
        let (first, second) = (ADDRESSES[index], SECOND_ADDRESSES[index]);
        sh(
            site,
            &format!(
                "tap=tap{index}; ip tuntap add $tap mode tap; ip address add {gateway}/32 dev $tap; ip link set $tap mtu 1400 up
                ip route add {first} dev $tap; ip route add {second} dev $tap"
            ),
        );
    }
    let machines = HOSTS.map(|host| flashed(site, host));
    let power_on = |index: usize| {
        Vm::start_with_arguments(
            machines[index].clone(),
            &card(index as u32, "virtio-net-pci"),
        )
        .ok()
    };
    let mut vms = [0, 1, 2].map(power_on);
    site.ok(&["setup-hosts"]);
    HOSTS[..2].iter().for_each(|host| load_image(site, host));
    site.ok(&["build-networks"]);
    site.ok(&["deploy-services"]);
    check_network(site);

    let server = site.host(HOSTS[0]);
    server.sh("docker node update --availability pause p-hive1");
    assert_line(
        &site.refused(&["doctor", "failover", "--yes"]),
        &["p-hive1", "paused"],
    );
    server.sh("docker node update --availability active p-hive1");
    let unconfirmed = site.hive(&["doctor", "failover"]);
    assert_line(&said(&unconfirmed), &["will be interrupted", "web"]);
    assert_eq!(unconfirmed.status.code(), Some(2));
    let output = site
        .command(&["doctor", "failover", "--yes"])
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    let report = String::from_utf8(output.stdout).unwrap();
    println!("{report}");
    assert!(output.status.success() && report.matches("moved").count() == 2);
    assert_line(&report, &["passed: 0 of"]);
    assert!(
        !HOSTS
            .iter()
            .chain(&ADDRESSES)
            .any(|private| report.contains(private))
    );
    assert_eq!(
        site.host(HOSTS[2]).sh("docker ps -aq; lvs --noheadings"),
        ""
    );

    // The operator pulls a plug, and then gives up.
    let mut doctor = site
        .command(&["doctor", "failover", "--pull-plug", "--yes"])
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    for line in BufReader::new(doctor.stderr.take().unwrap())
        .lines()
        .map_while(Result::ok)
    {
        println!("{line}");
        match HOSTS.iter().position(|host| line.contains(host)) {
            Some(index) if line.starts_with("Cut the power") => {
                vms[index].take().unwrap().power_cut().unwrap()
            }
            Some(index) if line.starts_with("The writer runs") => {
                sh(site, &format!("kill -INT {}", doctor.id()));
                vms[index] = power_on(index);
            }
            _ => {}
        }
    }
    assert_eq!(doctor.wait().unwrap().code(), Some(130));
    for host in HOSTS {
        let objects = site
            .host(host)
            .sh("set -e; lvs; for kind in image service config volume; do docker $kind ls; done");
        assert!(!objects.contains("doctor"), "{objects}");
    }
    site.ok(&["doctor", "failover", "--clean"]);
    server.sh("docker node update --availability active p-hive2");
    eventually("the witness's drain", || {
        server.try_sh("docker node ls | grep p-hive2.*Drain")
    });
}

fn check_network(site: &Site) {
    for (host, address) in HOSTS.iter().zip(ADDRESSES) {
        let sockets = site.host(host).sh("ss -Hltn");
        let ports = sockets.lines().filter_map(|line| {
            line.split_whitespace()
                .nth(3)?
                .rsplit(':')
                .next()?
                .parse::<u16>()
                .ok()
        });
        let ports = BTreeSet::from_iter(ports.chain([8080, 8081]));
        assert!(ports.is_superset(&[2377, 2378, 10054].into()), "{ports:?}");
        let probes = Vec::from_iter(ports.into_iter().map(|port| {
            let address = format!("{address}:{port}").parse().unwrap();
            thread::spawn(move || {
                TcpStream::connect_timeout(&address, Duration::from_secs(4)).map(|_| port)
            })
        }));
        assert_eq!(
            Vec::from_iter(probes.into_iter().flat_map(|probe| probe.join().unwrap())),
            [22, 8080],
            "{host}"
        );
    }
    let network = site
        .host(HOSTS[0])
        .sh("ip -details -oneline link show uplink; ip route");
    assert_line(
        &network,
        &[
            "mtu 1400",
            "mode active-backup",
            "link/ether 52:54:00:00:00:00",
        ],
    );
    assert_line(&network, &["10.99.0.0/16 via 10.98.0.1"]);
    let server = site.host(HOSTS[0]);
    assert!(
        !server
            .sh("ip route show 192.0.2.0/24")
            .contains("scope link")
    );
    // A peer reaches the second address in clear text, and so like any client.
    for (address, expected) in [
        (ADDRESSES[1], "2377 7946 8080 8081"),
        (SECOND_ADDRESSES[1], "8080"),
    ] {
        let probe = format!(
            "for port in 2377 7946 8080 8081; do if timeout 10 bash -c \": </dev/tcp/{address}/$port\"; then echo $port; fi; done | xargs"
        );
        assert_eq!(server.sh(&probe), expected, "{address}");
    }

    sh(
        site,
        "tc qdisc add dev tap1 root tbf rate 1mbit burst 16k latency 50ms",
    );
    let document: serde_json::Value = site.ok(&["doctor", "hardware", "--json"]).parse().unwrap();
    let report = &document["hardware"];
    sh(site, "tc qdisc delete dev tap1 root");
    println!("{}", report["paths"]);
    let megabits = |path: usize| report["paths"][path]["megabits"].as_f64().unwrap();
    assert!(2.0 * megabits(0) < megabits(1));
    assert_line(
        &report["checks"][HOSTS[0]].to_string(),
        &["this throughput limits"],
    );
    assert_eq!(report["hosts"][HOSTS[0]]["watchdog"], "Software Watchdog");
}
