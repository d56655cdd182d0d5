//! Stages whose hosts share no private network, such as rented servers.

use std::net::Ipv4Addr;

use hive_inventory::options::{Failover, HostOptions};
use ipnet::Ipv4Net;

use super::stage::Stage;
use crate::yaml::fields::Fields;
use crate::yaml::report::Report;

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
    options.firewall.peers_only = true;
    options.failover.get_or_insert(Failover::Slow);
    options.network.wireguard = has_public_path(addresses);
    // The image must not depend on the list more than it has to.
    let private = addresses
        .iter()
        .filter(|address| is_private((**address).into()));
    options
        .network
        .reserved
        .extend(private.map(Ipv4Addr::to_string));
}

/// Warns of what third parties could reach or read.
pub(super) fn check(fields: &Fields<'_>, stage: &Stage, report: &mut Report<'_>) {
    let is_owned = fields.flag("owns_cidr", report) == Some(true);
    if !stage.provider.may_be_metal() {
        return;
    }
    match (fields.entry("cidr"), fields.entry("owns_cidr")) {
        (None, Some(entry)) => report.warn(entry.place, "`owns_cidr` has no effect without `cidr`", "remove it"),
        (Some(entry), _) if !is_owned && !is_private(stage.cidr) => report.warn(
            entry.node.place,
            format!("`cidr` {} is not a private range: all of it reaches every published port whatever `firewall` says, and the hosts' subnets reach their metrics", stage.cidr),
            "remove `cidr` and list the hosts in `ip_address_list`, or add `owns_cidr: true` if the whole range is yours",
        ),
        _ => {}
    }
    let addresses = Vec::from_iter(stage.hosts.iter().map(|host| host.private_ip));
    let is_in_own_network =
        is_owned && addresses.iter().all(|address| stage.cidr.contains(address));
    if has_public_path(&addresses) && !stage.options.network.wireguard && !is_in_own_network {
        report.warn(
            fields
                .entry("ip_address_list")
                .map_or(fields.place, |entry| entry.place),
            "mirrored volumes and overlay networks are sent in clear text between public addresses",
            "set `encryption: {network: true}` in the stage",
        );
    }
}

impl Stage {
    /// Whether the definition has `cidr`. If not, each host is a subnet of its own.
    pub fn has_cidr(&self) -> bool {
        !self.options.firewall.peers_only
    }
}
