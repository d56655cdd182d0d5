//! Placement sets: volumes that must be on the same hosts.
//!
//! The volumes that one service mounts form a set, and services that share a volume join their sets. A set has one
//! pair of hosts (DRBD 8.4) and one primary. Sets are not stored: they follow from the services.
//!
//! | Module | Decides |
//! |---|---|
//! | [`labels`] | The node labels that send tasks to usable hosts, and sharing services to the same one |
//! | [`eviction`] | Which volumes can leave a host that does not respond |
//! | [`pair`] | Which two hosts hold a set |
//! | [`moves`] | The moves that bring a set together, off a host, or away from a lost one |
//! | [`readiness`] | Whether a service has a second usable host |

pub mod eviction;
pub mod labels;
pub mod moves;
mod node;
pub mod pair;
pub mod readiness;

use std::collections::{BTreeMap, BTreeSet};

pub use node::{Availability, Node};

use crate::record::{Birth, Module, Record};
use crate::relocation::Policy;

/// A service that mounts mirrored volumes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Service {
    /// Its name.
    pub name: String,
    /// Its image reference.
    pub image: String,
    /// The mirrored volumes that it mounts.
    pub volumes: BTreeSet<String>,
    /// Its placement constraints, without those that hive adds.
    pub constraints: Vec<String>,
    /// Whether it may run several tasks at once.
    pub is_concurrent: bool,
    /// Whether it wants no task now: it is scaled to zero, or is a job that has finished.
    pub is_stopped: bool,
    /// The hosts on which a task is running.
    pub running_on: BTreeSet<String>,
}

/// The state of a swarm that placement depends on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cluster {
    /// The volume records, by name.
    pub records: BTreeMap<String, Record>,
    /// The services that mount those volumes.
    pub services: Vec<Service>,
    /// The nodes. A reinstalled host has two for a while.
    pub nodes: Vec<Node>,
    /// The stored placement policy.
    pub policy: Policy,
    /// The swarm's recovery epoch.
    pub epoch: u64,
}

/// A placement set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Set {
    /// The names of its volumes.
    pub volumes: BTreeSet<String>,
    /// The services that mount them, by name.
    pub services: Vec<Service>,
}

/// Partitions `volumes`, and those of `services`, into sets. The sets are ordered by their first volume.
pub fn sets<'a>(volumes: impl IntoIterator<Item = &'a String>, services: &[Service]) -> Vec<Set> {
    let single = |name: &String| Set {
        volumes: BTreeSet::from([name.clone()]),
        services: Vec::new(),
    };
    let mut sets: Vec<Set> = volumes.into_iter().map(single).collect();
    for service in services.iter().filter(|s| !s.volumes.is_empty()) {
        let mut joined = Set {
            volumes: service.volumes.clone(),
            services: vec![service.clone()],
        };
        for set in sets.extract_if(.., |set| !set.volumes.is_disjoint(&service.volumes)) {
            joined.volumes.extend(set.volumes);
            joined.services.extend(set.services);
        }
        joined.services.sort_by(|a, b| a.name.cmp(&b.name));
        sets.push(joined);
    }
    sets.sort_by(|a, b| a.volumes.cmp(&b.volumes));
    sets
}

impl Set {
    /// Whether several tasks may use it at once, so that they must be kept on one host.
    pub fn is_shared(&self) -> bool {
        self.services.len() > 1 || self.services.iter().any(|service| service.is_concurrent)
    }

    /// The names of its volumes, for a message.
    pub fn names(&self) -> String {
        list(&self.volumes)
    }
}

impl Cluster {
    /// The sets of the running services.
    pub fn sets(&self) -> Vec<Set> {
        sets(self.records.keys(), &self.services)
    }

    /// The set of one volume.
    pub fn set_of(&self, volume: &str) -> Set {
        let mut sets = self.sets().into_iter();
        (sets.find(|set| set.volumes.contains(volume))).unwrap_or_default()
    }

    /// The node of a host, preferring one that is up.
    pub fn node(&self, host: &str) -> Option<&Node> {
        let nodes = self.nodes.iter().filter(|node| node.host == host);
        nodes.min_by_key(|node| node.availability == Availability::Down)
    }

    /// The records of a set's volumes that exist and are not being removed.
    fn records_of<'a>(&'a self, set: &'a Set) -> impl Iterator<Item = &'a Record> {
        let records = set.volumes.iter().filter_map(|name| self.records.get(name));
        records.filter(|record| record.state.removal.is_none())
    }

    /// Whether the record rules out that the replica on `host` has every acknowledged write.
    ///
    /// A DRBD 9 member reads from its peers, so it is never stale. Before the volume is formatted, and after
    /// `hive recover`, the record does not say; the volume driver then explains why it waits.
    fn is_stale(&self, record: &Record, host: &str) -> bool {
        let (state, lease) = (&record.state, &record.state.lease);
        record.identity.module == Module::Drbd84
            && state.birth == Birth::Formatted
            && lease.epoch == self.epoch
            && !lease.current.is_empty()
            && !lease.current.contains(host)
    }
}

fn list<T: AsRef<str>>(names: impl IntoIterator<Item = T>) -> String {
    let names: Vec<T> = names.into_iter().collect();
    Vec::from_iter(names.iter().map(AsRef::as_ref)).join(", ")
}
