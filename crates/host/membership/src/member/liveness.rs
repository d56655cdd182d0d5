//! For how long each node has been up or down. Every manager tracks it, so that a new leader need not start again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::swarm::Node;

/// A manager that has been down for this long is exchanged. A reboot of a physical machine takes less.
const DEAD_AFTER: Duration = Duration::from_secs(10 * 60);
/// A worker is promoted for the sake of its zone only after this long up, so that an unstable zone gets no manager back.
const STABLE_AFTER: Duration = Duration::from_secs(30 * 60);

/// By node ID: whether the node is up, and since when.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Liveness(BTreeMap<String, (bool, Duration)>);

impl Liveness {
    pub fn observe(&mut self, now: Duration, nodes: &[Node]) {
        let state = |node: &Node| {
            let is_up = node.ready || node.reachable;
            let same = self.0.get(&node.id).filter(|(was_up, _)| *was_up == is_up);
            (node.id.clone(), same.copied().unwrap_or((is_up, now)))
        };
        self.0 = nodes.iter().map(state).collect();
    }

    pub fn dead(&self, now: Duration) -> BTreeSet<&str> {
        self.lasting(false, DEAD_AFTER, now)
    }

    pub fn stable(&self, now: Duration) -> BTreeSet<&str> {
        self.lasting(true, STABLE_AFTER, now)
    }

    fn lasting(&self, state: bool, length: Duration, now: Duration) -> BTreeSet<&str> {
        let nodes = self.0.iter();
        nodes
            .filter(|(_, (is_up, since))| *is_up == state && now >= *since + length)
            .map(|(id, _)| id.as_str())
            .collect()
    }
}
