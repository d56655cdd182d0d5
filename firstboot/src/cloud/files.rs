//! The files below `/etc` that adapt a host to its cloud.

use std::net::Ipv4Addr;

use hive_inventory::cloud::{
    ETC_PLATFORM, GCE_BALANCER_SET, GCE_HEALTH_SOURCES, HEALTH_PORT, Platform,
};

use super::{Cloud, METADATA, WIRE_SERVER};
use crate::etc_layer::EtcFile;

const AWS_TIME: Ipv4Addr = Ipv4Addr::new(169, 254, 169, 123);
/// The kernel bonds an accelerated interface to the synthetic one, which has the address.
const AZURE_ACCELERATED: &str =
    "[Match]\nDriver=mlx4_core mlx4_en mlx5_core mana\n\n[Link]\nUnmanaged=yes\n";
/// chronyd exits if a reference clock is missing, so the host's clock is added only once it exists.
const AZURE_CLOCK: &str = "[Service]\nExecStartPre=-+/bin/sh -ec 'modprobe hv_utils; udevadm wait --timeout=20 /dev/ptp_hyperv; \
    mkdir -p /etc/chrony/conf.d; echo refclock PHC /dev/ptp_hyperv poll 3 dpoll -2 stratum 2 prefer >/etc/chrony/conf.d/azure.conf'\n";
const TIME_SOURCES: &str = "chrony/sources.d/hive.sources";

impl Cloud {
    /// The files for this cloud. `site_has` reports whether the site layer has a file.
    pub fn files(&self, site_has: impl Fn(&str) -> bool) -> Vec<EtcFile> {
        let address = self.endpoint.as_ref().ok().map(|endpoint| *endpoint.ip());
        let mut files = vec![
            EtcFile::text(ETC_PLATFORM, format!("{}\n", self.platform.id())),
            EtcFile::text(
                "systemd/network/80-hive-dhcp.network.d/cloud.conf",
                "[DHCPv4]\nUseMTU=yes\nUseHostname=no\n",
            ),
            EtcFile::text(
                "udev/rules.d/70-hive-cloud.rules",
                nvme_timeout(self.platform),
            ),
            EtcFile::text(
                "hive/firewall.d/15-metadata.nft",
                filter(address.unwrap_or(METADATA)),
            ),
            EtcFile::text("hive/firewall.d/17-health.nft", health_rules(self.platform)),
        ];
        if self.platform == Platform::Azure {
            files.push(EtcFile::text(
                "systemd/network/05-hive-azure.network",
                AZURE_ACCELERATED,
            ));
            // Only the agent's ports: health probes of load balancers come from this address too.
            let rules = ["forward", "output"].map(|chain| {
                format!("insert rule inet hive {chain} ip daddr {WIRE_SERVER} tcp dport {{ 80, 32526 }} jump metadata\n")
            });
            files.push(EtcFile::text(
                "hive/firewall.d/16-wire-server.nft",
                rules.concat(),
            ));
            if !site_has(TIME_SOURCES) {
                files.push(EtcFile::text(
                    "systemd/system/chrony.service.d/azure.conf",
                    AZURE_CLOCK,
                ));
            }
        }
        // These clouds smear leap seconds, so their source replaces the public pool instead of joining it.
        let has_server = matches!(self.platform, Platform::Aws | Platform::Gce);
        if let Some(address) = address.filter(|_| has_server && !site_has(TIME_SOURCES)) {
            let server = match (self.platform, address) {
                (Platform::Aws, METADATA) => AWS_TIME,
                _ => address,
            };
            files.push(EtcFile::text(
                TIME_SOURCES,
                format!("server {server} iburst\n"),
            ));
        }
        files
    }
}

/// Admits health checks; the cloud's firewall limits their sources.
///
/// Google's load balancer does not rewrite the destination, so `hived health` has to make its address local. The
/// address is learned from the health checks, because the metadata is blocked. The reverse path excludes containers.
pub fn health_rules(platform: Platform) -> String {
    let mut text = format!(
        "add rule inet hive input tcp dport {HEALTH_PORT} accept\n\
         add rule inet hive containers tcp dport {HEALTH_PORT} drop\n"
    );
    if platform == Platform::Gce {
        text += &format!(
            "add set inet hive {GCE_BALANCER_SET} {{ type ipv4_addr; flags dynamic, timeout; timeout 10m; size 16; }}\n\
             add rule inet hive prerouting ip saddr {{ {} }} tcp dport {HEALTH_PORT} fib saddr . iif oif exists \
             update @{GCE_BALANCER_SET} {{ ip daddr }}\n",
            GCE_HEALTH_SOURCES.join(", ")
        );
    }
    text
}

/// Network-attached disks can pause for longer than the kernel's 30 s, and recover.
/// With NVMe multipath the attribute belongs to hidden path devices, for which udev gets no event.
fn nvme_timeout(platform: Platform) -> String {
    let milliseconds = match platform {
        Platform::Azure => 240_000,
        _ => u32::MAX,
    };
    format!(
        "ACTION==\"add|change\", KERNEL==\"nvme*n*\", ENV{{DEVTYPE}}==\"disk\", RUN+=\"/bin/sh -c 'echo {milliseconds} | tee /sys/block/nvme*/queue/io_timeout'\"\n"
    )
}

/// The metadata holds the host's private keys. Root is blocked too: a container on the host network looks the same.
fn filter(address: Ipv4Addr) -> String {
    let mut text = String::from(
        "add chain inet hive metadata\n\
         add rule inet hive metadata udp dport { 53, 67, 123 } accept\n\
         add rule inet hive metadata tcp dport 53 accept\n\
         add rule inet hive metadata counter reject\n\
         add chain inet hive output { type filter hook output priority filter; }\n",
    );
    for chain in ["forward", "output"] {
        text += &format!(
            "insert rule inet hive {chain} ip daddr {address} jump metadata\n\
             insert rule inet hive {chain} ip6 daddr {{ fd00:ec2::254, fd20:ce::254, fe80::a9fe:a9fe }} jump metadata\n"
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_source_follows_the_platform_unless_overridden() {
        let source = |platform, address, site| {
            let mut files = Cloud::new(platform, address).files(|_| site).into_iter();
            String::from_utf8(files.find(|file| file.path == TIME_SOURCES)?.content).ok()
        };
        assert_eq!(
            source(Platform::Aws, None, false).unwrap(),
            "server 169.254.169.123 iburst\n"
        );
        assert_eq!(
            source(Platform::Gce, None, false).unwrap(),
            "server 169.254.169.254 iburst\n"
        );
        assert_eq!(
            source(Platform::Aws, Some("192.0.2.1"), false).unwrap(),
            "server 192.0.2.1 iburst\n"
        );
        assert_eq!(source(Platform::Aws, None, true), None);
        assert_eq!(source(Platform::Azure, None, false), None);
        assert_eq!(source(Platform::Openstack, None, false), None);
    }
}
