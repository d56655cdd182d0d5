//! What Docker says of the swarm.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// This node in the swarm, as its own Docker Engine sees it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Local {
    /// The engine does not answer, or starts. Nothing can be said or done.
    Unknown,
    /// In no swarm.
    Inactive,
    /// Joining or starting; wait.
    Pending,
    /// In a swarm as a worker. A worker can't tell which swarm it is.
    Worker {
        /// Docker's id of this node.
        node: String,
        /// It has long reached no manager since the engine started, or it was promoted and its manager fails to start.
        alone: bool,
        /// The address that it joined with, if the host has another one now: nodes look for it there.
        moved: Option<IpAddr>,
    },
    /// In a swarm as a manager.
    Manager {
        /// Docker's id of this node.
        node: String,
        /// Docker's id of the swarm. Known while there is no quorum too if the engine was asked before.
        cluster: Option<String>,
        /// What the managers agree on; `None`: there is no majority of them.
        quorum: Option<Quorum>,
    },
    /// The engine has the state of a swarm and can't use it (locked, certificate gone, removed).
    Broken {
        /// The engine's words.
        why: String,
    },
}

/// What a manager with quorum knows.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Quorum {
    /// Whether this node leads: only the leader's hived changes roles, entries and labels.
    pub leader: bool,
    /// What workers join with.
    pub ticket: Ticket,
    /// All entries, sorted by id.
    pub nodes: Vec<Node>,
}

/// What a worker joins with. Never stored, never logged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ticket {
    /// Docker's token for workers.
    pub token: String,
    /// From when on the certificates hold that a host gets as it joins, in seconds since 1970. One whose clock is before that
    /// does not take them.
    #[serde(default)]
    pub since: u64,
}

/// An entry in the swarm's list of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Node {
    /// Docker's id.
    pub id: String,
    /// Host name as the engine there gave it: the first label of the hive's name.
    pub host: String,
    /// Whether it is a manager by its spec.
    pub manager: bool,
    /// Manager: whether the others reach it.
    pub reachable: bool,
    /// Whether its agent answers (`Ready`).
    pub ready: bool,
    /// A person has its tasks run elsewhere, most likely to take it down.
    pub drained: bool,
    /// Labels.
    pub labels: BTreeMap<String, String>,
}

impl Local {
    /// Docker's id of this node, if it is in a swarm.
    pub fn node(&self) -> Option<&String> {
        match self {
            Self::Worker { node, .. } | Self::Manager { node, .. } => Some(node),
            _ => None,
        }
    }
}
