//! Which volumes are worth taking from a host that does not respond.

use std::collections::BTreeSet;

use super::{Availability, Cluster, labels};

/// The volumes whose services can run on another host than `host`.
///
/// Withdrawing the label of any other volume would only restart its services, or keep them down. This follows
/// [`labels::wanted`], so a shared set is either moved with its primary or left alone.
pub fn movable(cluster: &Cluster, host: &str) -> BTreeSet<String> {
    let mut without = cluster.clone();
    for node in without.nodes.iter_mut().filter(|node| node.host == host) {
        node.availability = Availability::Down;
    }
    let is_mounted = |volume: &&str| {
        let mut services = cluster
            .services
            .iter()
            .filter(|service| !service.is_stopped);
        services.any(|service| service.volumes.contains(*volume))
    };
    let can_move = |group: &labels::Group<'_>| {
        let primary = group.primary.and_then(|host| without.node(host));
        // A service that has no host is in no group.
        primary.is_some_and(|node| node.availability == Availability::Active)
            && (!group.services.is_empty() || !group.volumes.iter().any(is_mounted))
    };
    let groups = labels::groups(&without).into_iter().filter(can_move);
    groups
        .flat_map(|group| group.volumes)
        .map(str::to_owned)
        .collect()
}
