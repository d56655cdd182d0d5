//! The isolated network of an instance, with dnsmasq as its DHCP and DNS server.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::process::{Child, Command};

use rustix::thread::{UnshareFlags, unshare_unsafe};

use super::{Instance, Platform};
use crate::said;

/// The address of the metadata mock, from a documentation range (RFC 5737). It is reachable only through the gateway.
pub const METADATA_ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 51, 100, 254);
pub(super) const TAP: &str = "vpc0";
pub(super) const MAC: &str = "52:54:00:c1:0d:01";

/// Moves the calling thread, and the threads and processes that it starts later, to a new network namespace.
#[allow(unsafe_code, reason = "unshare(2) has no safe wrapper")]
pub fn isolate() {
    // SAFETY: only unsharing the file descriptor table is unsound.
    unsafe { unshare_unsafe(UnshareFlags::NEWNET) }.expect("a network namespace requires root");
    sh("ip link set lo up");
}

#[derive(Debug)]
pub(super) struct Network(Child);

impl Network {
    pub fn start(instance: &Instance) -> Self {
        let links = sh("ip -brief link show up");
        assert!(
            links.lines().all(|line| line.starts_with("lo ")),
            "call isolate() first:\n{links}"
        );

        let address = instance.private_ip;
        let [a, b, c, d] = address.octets();
        let gateway = Ipv4Addr::new(a, b, c, if d == 1 { 2 } else { 1 });
        let routed = format!("dhcp-option=121,0.0.0.0/0,{gateway},{METADATA_ADDRESS}/32,{gateway}");
        let (mtu, routing) = match instance.platform {
            Platform::Aws => (9001, format!("dhcp-option=3,{gateway}")),
            Platform::Azure => (1500, routed),
            Platform::Openstack => (1450, routed),
            Platform::Gce => (
                1460,
                format!(
                    "dhcp-option=1,255.255.255.255\ndhcp-option=3\ndhcp-option=121,{gateway}/32,0.0.0.0,0.0.0.0/0,{gateway}"
                ),
            ),
        };
        sh(&format!(
            "ip tuntap add {TAP} mode tap
             echo 1 >/proc/sys/net/ipv4/conf/{TAP}/arp_ignore
             echo 2 >/proc/sys/net/ipv4/conf/{TAP}/arp_announce
             ip address add {gateway}/24 dev {TAP}
             ip link set {TAP} mtu {mtu} up
             ip address replace {METADATA_ADDRESS}/32 dev lo"
        ));
        if let Some(public) = instance.public_ip {
            sh(&format!(
                "ip route add {public} dev {TAP}
                 echo 1 >/proc/sys/net/ipv4/conf/{TAP}/route_localnet
                 nft add table ip vpc
                 nft 'add chain ip vpc output {{ type nat hook output priority -100; }}'
                 nft 'add chain ip vpc source {{ type nat hook postrouting priority 100; }}'
                 nft add rule ip vpc output ip daddr {public} dnat to {address}
                 nft add rule ip vpc source ct status dnat snat to {gateway}"
            ));
        }
        let config = instance.dir.join("dnsmasq.conf");
        let text = format!(
            "no-resolv\nno-hosts\nno-ping\nleasefile-ro\ndhcp-authoritative\nhost-record=probe.test,192.0.2.53\n\
             dhcp-range={gateway},static,255.255.255.0\ndhcp-host={MAC},{address},cloud-name\n\
             dhcp-option=6,{METADATA_ADDRESS}\ndhcp-option=42,{gateway}\ndhcp-option=26,{mtu}\n{routing}\n"
        );
        fs::write(&config, text).unwrap();
        sh("dnsmasq --version");
        let dnsmasq = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "dnsmasq", "--no-daemon", "-C"])
            .arg(config)
            .stderr(File::create(instance.dir.join("dnsmasq.log")).unwrap())
            .spawn();
        Self(dnsmasq.unwrap())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
        let _ = Command::new("sh")
            .args([
                "-c",
                &format!("ip link delete {TAP}; nft delete table ip vpc"),
            ])
            .output();
    }
}

fn sh(script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).output().unwrap();
    assert!(output.status.success(), "{script}: {}", said(&output));
    String::from_utf8(output.stdout).unwrap()
}
