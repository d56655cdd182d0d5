//! Which two hosts hold a set of DRBD 8.4 volumes.

use std::collections::BTreeSet;

use super::node::{self, Node};
use super::{Set, list};
use crate::record::{Module, Record};

/// The constraints of a set's services that replicas are placed by, with the name of their service.
///
/// Replicas cannot follow a mark, which moves with another service. A constraint that no node satisfies is left out
/// too, since its host or label may come later.
fn constraints<'a>(set: &'a Set, nodes: &[Node]) -> Vec<(&'a str, &'a str)> {
    let all = set.services.iter().flat_map(|service| {
        (service.constraints.iter()).map(|constraint| (&*service.name, constraint.as_str()))
    });
    all.filter(|(_, text)| {
        !node::is_mark(text, nodes) && nodes.iter().any(|node| node.satisfies(text))
    })
    .collect()
}

/// The hosts on which the placement constraints let all services of a set run.
pub fn eligible(set: &Set, nodes: &[Node]) -> BTreeSet<String> {
    let constraints = constraints(set, nodes);
    let admits = |node: &&Node| constraints.iter().all(|(_, text)| node.satisfies(text));
    (nodes.iter().filter(admits).map(|node| node.host.clone())).collect()
}

/// A host that can hold all volumes of a set.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Candidate<'a> {
    pub host: &'a str,
    pub is_eligible: bool,
    pub zone: Option<&'a str>,
    pub load: u64,
}

/// The best pair for a set whose existing volumes are `records`.
///
/// In order of importance: both hosts can run the services, no volume leaves the host that uses it, the least data
/// moves, the hosts are in different zones, and they are the least loaded.
pub(crate) fn best<'a>(
    candidates: &[Candidate<'a>],
    records: &[&Record],
    is_allowed: impl Fn(&[&str; 2]) -> bool,
) -> Option<[&'a str; 2]> {
    let pairs = (candidates.iter().enumerate())
        .flat_map(|(index, a)| candidates[index + 1..].iter().map(move |b| (a, b)));
    let pairs = pairs.filter(|(a, b)| is_allowed(&[a.host, b.host]));
    let (a, b) = pairs.min_by_key(|(a, b)| {
        let is_outside = |host: &&str| *host != a.host && *host != b.host;
        let holders = records.iter().flat_map(|r| r.state.lease.holder.as_deref());
        let moved = |record: &&Record| {
            record.state.copies().filter(is_outside).count() as u128 * u128::from(record.state.size)
        };
        (
            usize::from(!a.is_eligible) + usize::from(!b.is_eligible),
            holders.filter(is_outside).count(),
            records.iter().map(moved).sum::<u128>(),
            a.zone.is_some() && a.zone == b.zone,
            u128::from(a.load) + u128::from(b.load),
            (a.host, b.host),
        )
    })?;
    Some([a.host, b.host])
}

/// What the inventory allows for a set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Placement {
    /// The set's volumes.
    pub volumes: BTreeSet<String>,
    /// The hosts that may hold a replica of each of them.
    pub storage: BTreeSet<String>,
    /// The hosts that may run all of its services.
    pub eligible: BTreeSet<String>,
}

/// Why a set can have no pair or no primary.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Conflict {
    /// `diskless` and the volume groups leave fewer than two hosts.
    #[error(
        "volumes {volumes} are used together and need the same two hosts, but `diskless` and their volume groups leave {hosts}"
    )]
    Storage {
        /// The set's volumes.
        volumes: String,
        /// The hosts that are left.
        hosts: String,
    },
    /// The constraints exclude every host that can use the volumes.
    #[error(
        "the services that mount {volumes} run on one host, but no host that can use these volumes satisfies {constraints}"
    )]
    Constraints {
        /// The set's volumes.
        volumes: String,
        /// The constraints, with their services.
        constraints: String,
    },
}

impl Placement {
    /// The placement of a set among `nodes`. `may_store` says whether a volume may have a replica on a host.
    pub fn new(set: &Set, nodes: &[Node], may_store: impl Fn(&str, &str) -> bool) -> Self {
        let stores_all = |host: &&String| set.volumes.iter().all(|name| may_store(name, host));
        let hosts = nodes.iter().map(|node| &node.host);
        Self {
            volumes: set.volumes.clone(),
            storage: hosts.filter(stores_all).cloned().collect(),
            eligible: eligible(set, nodes),
        }
    }

    /// Checks that the set that this was made from can be placed. A single volume without two hosts is left to the
    /// plan, which has a more specific error.
    pub fn check(&self, set: &Set, nodes: &[Node], module: Module) -> Result<(), Conflict> {
        let volumes = set.names();
        let is_pair = module == Module::Drbd84;
        if is_pair && self.storage.len() < nodes.len().min(2) {
            let hosts = match self.storage.first() {
                _ if set.volumes.len() == 1 => return Ok(()),
                Some(host) => format!("only {host}"),
                None => "none".to_owned(),
            };
            return Err(Conflict::Storage { volumes, hosts });
        }
        if (self.eligible.iter()).any(|host| !is_pair || self.storage.contains(host)) {
            return Ok(());
        }
        let constraints = constraints(set, nodes).into_iter();
        let constraints = list(constraints.map(|(name, text)| format!("`{text}` of {name}")));
        Err(Conflict::Constraints {
            volumes,
            constraints,
        })
    }
}
