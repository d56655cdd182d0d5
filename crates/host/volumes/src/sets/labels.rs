//! The node label `hive.volume.NAME`, by which Swarm places the services that mount the volume.
//!
//! Every member of a volume has the label, and only [`Label::Usable`] admits tasks. Swarm also stops a running task
//! when its node's label changes, which is how sharing services move together. A leader of release 0.2.0 or earlier
//! sets all of them to `true`, so placement is then no worse than in that release.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{Availability, Cluster, Service, sets};
use crate::record::Record;
use crate::record::document::CONFIG_PREFIX;

/// The value of a volume's label on one of its members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Label {
    /// Tasks may run here.
    Usable,
    /// The replica lacks acknowledged writes.
    Stale,
    /// The replica is current, but the set is shared and another host is its primary.
    Standby,
}

impl Label {
    /// The label's value.
    pub const fn value(self) -> &'static str {
        match self {
            Self::Usable => "true",
            Self::Stale => "stale",
            Self::Standby => "standby",
        }
    }
}

/// Volumes that are used together on one host. That is a whole set, unless no available host has all of it.
#[derive(Debug, Clone, Default)]
pub(super) struct Group<'a> {
    pub volumes: BTreeSet<&'a str>,
    /// The services that can run with them.
    pub services: Vec<&'a Service>,
    /// The available hosts that can run all of those services.
    hosts: BTreeSet<&'a str>,
    /// The host that the services run on, or should. It is unavailable only if there is no other.
    pub primary: Option<&'a str>,
}

/// A holder stays usable even with a failed disk, since withdrawing its label would stop its tasks.
fn is_usable(cluster: &Cluster, record: &Record, host: &str) -> bool {
    !cluster.is_stale(record, host) || record.state.lease.holder.as_deref() == Some(host)
}

/// A paused node stays available to a set for as long as it runs a task of it.
fn is_available(cluster: &Cluster, host: &str, volume: &str) -> bool {
    match cluster.node(host).map(|node| node.availability) {
        Some(Availability::Active) => true,
        Some(Availability::Paused) => {
            let services = cluster.set_of(volume).services;
            services.iter().any(|s| s.running_on.contains(host))
        }
        Some(Availability::Drained | Availability::Down) | None => false,
    }
}

fn is_labelled(cluster: &Cluster, host: &str, volume: &str) -> bool {
    let label = format!("{CONFIG_PREFIX}{volume}");
    let value = cluster.node(host).and_then(|node| node.labels.get(&label));
    value.is_some_and(|value| value == Label::Usable.value())
}

fn usable_hosts<'a>(cluster: &'a Cluster, record: &'a Record) -> impl Iterator<Item = &'a str> {
    let members = record.state.present().map(|(host, _)| host);
    members.filter(|host| is_usable(cluster, record, host))
}

/// Starts with one group per volume, and joins those of each service if an available host remains.
///
/// Services that run come first, then those that the present labels admit, so neither is displaced by one that cannot
/// run beside them. The sets in the policy come last, which joins volumes before their services are deployed.
pub(super) fn groups(cluster: &Cluster) -> Vec<Group<'_>> {
    let single = |(name, record)| {
        let name: &String = name;
        let hosts = usable_hosts(cluster, record).filter(|host| is_available(cluster, host, name));
        Group {
            volumes: BTreeSet::from([name.as_str()]),
            hosts: hosts.collect(),
            ..Group::default()
        }
    };
    let mut groups: Vec<Group<'_>> = cluster.records.iter().map(single).collect();
    let mut services = Vec::from_iter(cluster.services.iter().filter(|s| !s.is_stopped));
    services.sort_by_cached_key(|service| {
        let admits = |host: &str| {
            service
                .volumes
                .iter()
                .all(|v| is_labelled(cluster, host, v))
        };
        let is_admitted = cluster.nodes.iter().any(|node| admits(&node.host));
        (service.running_on.is_empty(), !is_admitted, &service.name)
    });
    let deployed = services.into_iter().map(|s| (&s.volumes, Some(s)));
    let declared = cluster.policy.shared.iter().map(|volumes| (volumes, None));
    for (volumes, service) in deployed.chain(declared) {
        let is_part = |group: &Group<'_>| volumes.iter().any(|v| group.volumes.contains(&**v));
        let mut parts = groups.iter().filter(|group| is_part(group));
        let mut hosts = parts.next().map(|g| g.hosts.clone()).unwrap_or_default();
        parts.for_each(|group| hosts.retain(|host| group.hosts.contains(host)));
        for constraint in service.iter().flat_map(|service| &service.constraints) {
            hosts.retain(|host| cluster.node(host).is_some_and(|n| n.satisfies(constraint)));
        }
        if hosts.is_empty() {
            continue;
        }
        let mut joined = Group {
            services: service.into_iter().collect(),
            hosts,
            ..Group::default()
        };
        for part in groups.extract_if(.., |group| is_part(group)) {
            joined.volumes.extend(part.volumes);
            joined.services.extend(part.services);
        }
        groups.push(joined);
    }
    groups.sort_by(|a, b| a.volumes.cmp(&b.volumes));
    let mut load: BTreeMap<&str, usize> = BTreeMap::new();
    for group in &mut groups {
        group.primary = primary(cluster, group, &load);
        *load.entry(group.primary.unwrap_or_default()).or_default() += 1;
    }
    groups
}

/// Prefers the host with running tasks, then the one that the labels name, then the holder of the leases.
///
/// The labels outrank the leases because a mount for a task that Swarm has stopped may still acquire one. Following it
/// would move the services back and forth.
fn primary<'a>(
    cluster: &'a Cluster,
    group: &Group<'a>,
    load: &BTreeMap<&str, usize>,
) -> Option<&'a str> {
    let records = || group.volumes.iter().map(|name| &cluster.records[*name]);
    let hosts = match group.hosts.is_empty() {
        // The labels stay on one host during an outage, so that tasks do not scatter when the hosts return.
        true => records().flat_map(|r| usable_hosts(cluster, r)).collect(),
        false => group.hosts.clone(),
    };
    hosts.into_iter().max_by_key(|&host| {
        let running = group
            .services
            .iter()
            .filter(|s| s.running_on.contains(host));
        let labelled = (group.volumes.iter()).filter(|name| is_labelled(cluster, host, name));
        let held = records().filter(|record| record.state.lease.holder.as_deref() == Some(host));
        let tiebreak = Reverse((load.get(host).copied().unwrap_or(0), host));
        (running.count(), labelled.count(), held.count(), tiebreak)
    })
}

/// The names of the services that have a host.
pub(super) fn runnable(cluster: &Cluster) -> BTreeSet<String> {
    let services = groups(cluster).into_iter().flat_map(|group| group.services);
    services.map(|service| service.name.clone()).collect()
}

/// The volumes whose tasks are kept on one host.
fn shared_volumes(cluster: &Cluster) -> BTreeSet<String> {
    let declared = cluster.policy.shared.iter().map(|volumes| Service {
        volumes: volumes.clone(),
        is_concurrent: true,
        ..Service::default()
    });
    let services = Vec::from_iter(cluster.services.iter().cloned().chain(declared));
    let shared = sets([], &services).into_iter().filter(|s| s.is_shared());
    shared.flat_map(|set| set.volumes).collect()
}

/// Whether the labels depend on where tasks run. Otherwise the caller need not list them.
pub fn needs_tasks(cluster: &Cluster) -> bool {
    !shared_volumes(cluster).is_empty()
}

/// The labels that each host should have, by host and volume.
pub fn wanted(cluster: &Cluster) -> BTreeMap<&str, BTreeMap<&str, Label>> {
    let shared = shared_volumes(cluster);
    let mut labels: BTreeMap<&str, BTreeMap<&str, Label>> = BTreeMap::new();
    for group in groups(cluster) {
        for &volume in &group.volumes {
            let record = &cluster.records[volume];
            for (host, _) in record.state.present() {
                let label = if !is_usable(cluster, record, host) {
                    Label::Stale
                } else if shared.contains(volume) && group.primary != Some(host) {
                    Label::Standby
                } else {
                    Label::Usable
                };
                labels.entry(host).or_default().insert(volume, label);
            }
        }
    }
    labels
}

/// An update of one node's labels.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update {
    /// The node's ID.
    pub node: String,
    /// Its host's short name.
    pub host: String,
    /// The labels to set or, with `None`, to remove.
    pub labels: BTreeMap<String, Option<String>>,
}

/// The updates that give the nodes their [`wanted`] labels, in order.
///
/// All labels are withdrawn before any is granted, so two hosts never admit the tasks of a shared set at once. Labels
/// of volumes without a record are removed only if `is_complete`, since they may belong to an unreadable one.
pub fn updates(cluster: &Cluster, is_complete: bool) -> Vec<Update> {
    let wanted = wanted(cluster);
    let (mut withdrawals, mut grants) = (Vec::new(), Vec::new());
    for node in &cluster.nodes {
        let mut changes: BTreeMap<String, Option<String>> = BTreeMap::new();
        if is_complete {
            let ours = node.labels.keys().filter(|l| l.starts_with(CONFIG_PREFIX));
            changes.extend(ours.map(|label| (label.clone(), None)));
        }
        for (volume, label) in wanted.get(node.host.as_str()).into_iter().flatten() {
            let value = Some(label.value().to_owned());
            changes.insert(format!("{CONFIG_PREFIX}{volume}"), value);
        }
        changes.retain(|label, value| node.labels.get(label) != value.as_ref());
        let (granted, withdrawn) = (changes.into_iter())
            .partition(|(_, value)| value.as_deref() == Some(Label::Usable.value()));
        let update = |labels| Update {
            node: node.id.clone(),
            host: node.host.clone(),
            labels,
        };
        withdrawals.push(update(withdrawn));
        grants.push(update(granted));
    }
    withdrawals.extend(grants);
    withdrawals.retain(|update| !update.labels.is_empty());
    withdrawals
}
