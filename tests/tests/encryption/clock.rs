//! One host with WireGuard. Its peer is a network namespace on it, so that one step sets back both clocks.

use std::fs;

use hive_tests::swarm::eventually;
use hive_tests::{Site, cloud_guest};

/// The peer has no hived. First the host starts a handshake, then the peer, so that each has a timestamp of the other.
const CONNECT: &str = r#"set -e
systemctl stop chrony
ip netns add peer
ip link add cable type veth peer name cable netns peer
ip link set cable up
ip route add 192.168.77.5/32 dev cable src 192.168.77.4
ip -n peer address add 192.168.77.5/24 dev cable
ip -n peer link set cable up
ip -n peer link add wg type wireguard
wg show hive-wg preshared-keys | cut -f 2 >/etc/wireguard/shared
ip netns exec peer wg set wg listen-port 2378 private-key /etc/wireguard/peer \
    peer $(wg show hive-wg public-key) preshared-key /etc/wireguard/shared
ip -n peer link set wg up
until ip netns exec peer wg show wg latest-handshakes | grep -qv "\s0$"; do sleep 1; done
ip netns exec peer wg set wg peer $(wg show hive-wg public-key) persistent-keepalive 5"#;
/// Ends the peer's session and keeps its timestamps.
const NEW_SESSION: &str = "ip -n peer link set wg down; ip -n peer link set wg up";

#[test]
#[ignore = "suite encryption"]
fn a_tunnel_returns_after_both_clocks_were_set_back() {
    let site = Site::new();
    site.edit(
        "number_of_hosts: 3",
        "number_of_hosts: 2\n    number_of_managers: 1",
    );
    site.edit("\nstages:\n", "\nencryption: {network: true}\nstages:\n");
    site.image(&crate::packages());
    site.ok(&["bake"]);
    cloud_guest::isolate();
    let host = site.host("p-hive0");
    host.start();
    eventually("the host to boot", || host.try_sh("wg show hive-wg"));
    let key = fs::read_to_string(site.path(".hive/private/hosts/p-hive1/wireguard-key")).unwrap();
    host.sh(&format!(
        "mkdir -p /etc/wireguard; echo {} >/etc/wireguard/peer",
        key.trim()
    ));
    host.sh(&format!("timeout 300 sh -s <<\"END\"\n{CONNECT}\nEND"));
    let handshake = || {
        let time = host.sh("ip netns exec peer wg show wg latest-handshakes | cut -f 2");
        time.parse::<u64>().unwrap()
    };
    let next_after = |time: u64| {
        eventually("a new handshake", || {
            Some(handshake())
                .filter(|next| *next != time)
                .ok_or("none".to_owned())
        })
    };
    let first = handshake();
    host.sh(&format!("sleep 2; {NEW_SESSION}"));
    let second = next_after(first);

    println!("== both reject the handshakes");
    host.sh(&format!("date -s \"-1 day\"; {NEW_SESSION}; sleep 30"));
    assert_eq!(handshake(), second);
    eventually("the status to show the tunnel", || {
        let notices = host.status().notices.join("\n");
        notices
            .contains("tunnel to p-hive1")
            .then_some(())
            .ok_or(notices)
    });

    println!("== hived resets the peer");
    assert!(next_after(second) < second);
}
