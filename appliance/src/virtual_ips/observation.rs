//! The input of a decision. Every time is on the monotonic clock that counts from boot.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hive_links::Interface;

use super::quorum::PeerReply;
use super::view::SwarmView;

/// The latest successful result of each query.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    /// Docker's ID of this node.
    pub me: Option<String>,
    /// The names of the node labels that `hived` manages.
    pub groups: BTreeSet<String>,
    /// The swarm's state.
    pub swarm: Option<Answer>,
    /// The replies of the peers, by node ID.
    pub heard: BTreeMap<String, PeerReply>,
    /// This host's containers.
    pub engine: Option<Containers>,
    /// This host's interfaces.
    pub kernel: Option<Kernel>,
}

/// A response about the swarm's state.
#[derive(Debug, Clone)]
pub struct Answer {
    /// When the request was sent.
    pub asked: Duration,
    /// When the response arrived; zero for one that an earlier daemon has cached.
    pub came: Duration,
    /// The state.
    pub view: Arc<SwarmView>,
}

/// The containers of the tasks that run on this host.
#[derive(Debug, Clone, Default)]
pub struct Containers {
    /// When the request to Docker was sent.
    pub asked: Duration,
    /// By task ID, without those that have exited since.
    pub running: BTreeMap<String, Container>,
}

/// A running container that is healthy or has no health check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Container {
    /// Its addresses on `docker_gwbridge`; `None` until Docker has reported them.
    pub addresses: Option<Vec<IpAddr>>,
}

/// The interfaces of this host.
#[derive(Debug, Clone, Default)]
pub struct Kernel {
    /// When they were listed.
    pub asked: Duration,
    /// The interfaces with their addresses.
    pub interfaces: Vec<Interface>,
}
