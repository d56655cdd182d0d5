//! Stages whose hosts share no private network, such as rented servers.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use hive_inventory::options::{Failover, HostOptions};
use ipnet::Ipv4Net;

use super::decisions::Undecided;
use super::stage::Stage;

/// RFC 1918, and the shared, loopback, link-local and benchmarking ranges.
const PRIVATE: [(u8, u8, u8); 7] = [
    (10, 0, 8),
    (172, 16, 12),
    (192, 168, 16),
    (100, 64, 10),
    (127, 0, 8),
    (169, 254, 16),
    (198, 18, 15),
];

pub(super) fn is_private(network: Ipv4Net) -> bool {
    PRIVATE.iter().any(|&(a, b, prefix)| {
        Ipv4Net::new_assert(Ipv4Addr::new(a, b, 0, 0), prefix).contains(&network)
    })
}

fn has_public_path(addresses: &[Ipv4Addr]) -> bool {
    addresses.len() > 1
        && !addresses
            .iter()
            .all(|address| is_private((*address).into()))
}

/// The defaults of a stage without `cidr`. Earlier releases required that key, so no existing stage changes.
pub(super) fn set_defaults(options: &mut HostOptions, addresses: &[Ipv4Addr]) {
    trust_only_hosts(options);
    options.failover.get_or_insert(Failover::Slow);
    options.network.wireguard = has_public_path(addresses);
    // Docker's address pools are larger than these networks, and another host in one of them leaves the image as it is.
    let networks = addresses
        .iter()
        .map(|address| Ipv4Net::new_assert(*address, 16).trunc());
    let private = BTreeSet::from_iter(networks.filter(|network| is_private(*network)));
    let reserved = &mut options.network.reserved;
    reserved.extend(private.iter().map(Ipv4Net::to_string));
}

/// Treats the other machines in the hosts' networks like any client.
pub(super) fn trust_only_hosts(options: &mut HostOptions) {
    options.firewall.peers_only = true;
    options.firewall.private.clear();
}

/// What third parties could reach or read, unless the stage has accepted it. Turning WireGuard on takes a new image, so it
/// cannot become the default of a stage that may be running.
pub(super) fn undecided(
    stage: &Stage,
    owns_cidr: Option<bool>,
    states_encryption: bool,
) -> Option<Undecided> {
    if !stage.provider.may_be_metal() || !stage.has_cidr {
        return None;
    }
    let (name, cidr) = (stage.name, stage.cidr);
    let addresses = Vec::from_iter(stage.hosts.iter().map(|host| host.private_ip));
    if owns_cidr.is_none() && !is_private(cidr) {
        let encryption = match has_public_path(&addresses) && !states_encryption {
            true => " and `encryption: {network: true}`",
            false => "",
        };
        return Some(Undecided {
            message: format!(
                "`cidr` {cidr} of stage {name} is not a private range, and every machine in it would be trusted"
            ),
            help: format!(
                "add `owns_cidr: false`{encryption} to the stage, or `owns_cidr: true` if the whole range is yours"
            ),
        });
    }
    let is_in_own_network =
        owns_cidr == Some(true) && addresses.iter().all(|address| cidr.contains(address));
    (has_public_path(&addresses) && !is_in_own_network && !states_encryption).then(|| Undecided {
        message: format!(
            "the mirrored volumes and overlay networks of stage {name} would be sent in clear text between public addresses"
        ),
        help: "add `encryption: {network: true}` to the stage, or `encryption: {network: false}` if nobody else can read that traffic".into(),
    })
}

impl Stage {
    /// Whether the definition has `cidr`. If not, each host is a subnet of its own.
    pub fn has_cidr(&self) -> bool {
        self.has_cidr
    }
}
