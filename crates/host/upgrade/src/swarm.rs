//! The swarm's nodes and the rollout lock, through a manager's Docker socket.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bollard::errors::Error;
pub use bollard::models::NodeSpecAvailabilityEnum as Availability;
use bollard::models::{
    self, ConfigSpec, NodeSpecRoleEnum, NodeState, Reachability, Task, TaskState,
};
use bollard::query_parameters::UpdateNodeOptions;
use bollard::{API_DEFAULT_VERSION, Docker};
use serde::{Deserialize, Serialize};

use crate::services::{self, Replicas};

/// The Docker config that is the lock. Raft allows one config per name.
pub const LOCK: &str = "hive.rollout";
const TIMEOUT_SECONDS: u64 = 15;

/// The right to take one host down. It belongs to no operator: any run finishes it before taking another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// Short name of the host.
    pub host: String,
    /// The boot to end.
    pub boot_id: String,
    /// The availability to restore; `None` for a host outside the swarm.
    pub availability: Option<Availability>,
}

/// What an unfinished rollout leaves for the next run. It is stored with the lock, where older releases ignore it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The running replicas of each service when the rollout began.
    pub replicas: BTreeMap<String, usize>,
    /// The images that it has installed or is installing.
    pub images: BTreeSet<String>,
}

/// The content of the Docker config.
#[derive(Serialize, Deserialize)]
struct Stored {
    #[serde(flatten)]
    lock: Lock,
    #[serde(flatten)]
    record: Record,
}

impl Stored {
    fn of_config(config: &models::Config) -> Result<Self> {
        let data = config.spec.as_ref().and_then(|spec| spec.data.as_deref());
        serde_json::from_slice(&STANDARD.decode(data.unwrap_or_default())?)
            .with_context(|| format!("parsing the Docker config {LOCK}"))
    }
}

impl Lock {
    /// Parses the Docker config [`LOCK`].
    pub fn of_config(config: &models::Config) -> Result<Self> {
        Ok(Stored::of_config(config)?.lock)
    }
}

/// A swarm node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// Docker's ID.
    pub id: String,
    /// The version of its entry.
    pub version: u64,
    /// Short name of its host.
    pub host: String,
    /// Whether it takes tasks.
    pub availability: Availability,
    /// Whether it is ready and, as a manager, reachable.
    pub is_up: bool,
    /// Whether it is a member of Raft.
    pub is_manager: bool,
    /// Whether it leads Raft.
    pub is_leader: bool,
    /// Whether it is being promoted or demoted.
    pub is_changing_role: bool,
    /// Service tasks that have a running container here.
    pub running_tasks: usize,
    /// Service tasks that are assigned to it and not yet running.
    pub starting_tasks: usize,
}

/// The swarm as a manager with quorum sees it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Swarm {
    /// All nodes.
    pub nodes: Vec<Node>,
    /// The lock, with the ID of its config.
    pub lock: Option<(String, Lock)>,
    /// The lock's record; empty without a lock.
    #[serde(default)]
    pub record: Record,
    /// The services by name.
    #[serde(default)]
    pub services: Option<BTreeMap<String, Replicas>>,
}

/// A change. Each fails if the state that it was decided on is gone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Takes the lock.
    Lock(Lock),
    /// Releases the lock with this ID.
    Unlock(String),
    /// Sets the availability of a node that still has the observed version.
    Availability(Node, Availability),
}

impl Swarm {
    /// The node of a host. A replaced machine briefly has two.
    pub fn node(&self, host: &str) -> Option<&Node> {
        self.nodes
            .iter()
            .filter(|node| node.host == host)
            .max_by_key(|node| node.is_up)
    }

    /// The other nodes that take tasks.
    pub fn alternatives<'a>(&'a self, host: &'a str) -> impl Iterator<Item = &'a Node> {
        self.nodes.iter().filter(move |node| {
            node.host != host && node.is_up && node.availability == Availability::ACTIVE
        })
    }

    /// Whether a worker takes over the host's manager role once the host is drained.
    pub fn has_successor(&self, host: &str, may_manage: impl Fn(&str) -> bool) -> bool {
        let fits = |node: &Node| {
            !node.is_manager && node.is_up && node.availability != Availability::DRAIN
        };
        self.node(host).is_some_and(|node| node.is_manager)
            && self
                .nodes
                .iter()
                .any(|node| fits(node) && may_manage(&node.host))
    }

    /// Whether a promotion or demotion is under way or due.
    pub fn roles_are_changing(&self) -> bool {
        let managers = self.nodes.iter().filter(|node| node.is_manager).count();
        managers.is_multiple_of(2)
            || self
                .nodes
                .iter()
                .any(|node| node.is_up && node.is_changing_role)
    }

    /// Whether tasks are starting on any node.
    pub fn tasks_are_starting(&self) -> bool {
        self.nodes
            .iter()
            .any(|node| node.is_up && node.starting_tasks > 0)
    }
}

fn connect(socket: &Path) -> Result<Docker> {
    Ok(Docker::connect_with_unix(
        &socket.to_string_lossy(),
        TIMEOUT_SECONDS,
        API_DEFAULT_VERSION,
    )?)
}

fn node(entry: models::Node, tasks: &[Task]) -> Option<Node> {
    use TaskState::{ACCEPTED, ASSIGNED, PREPARING, READY, RUNNING, STARTING};
    let count = |states: &[TaskState]| {
        let own = tasks
            .iter()
            .filter(|task| task.node_id == entry.id && task.service_id.is_some());
        own.filter_map(|task| task.status.as_ref()?.state)
            .filter(|state| states.contains(state))
            .count()
    };
    let (spec, manager) = (entry.spec.as_ref()?, entry.manager_status.as_ref());
    Some(Node {
        running_tasks: count(&[STARTING, RUNNING]),
        starting_tasks: count(&[ASSIGNED, ACCEPTED, PREPARING, READY, STARTING]),
        id: entry.id?,
        version: entry.version?.index?,
        host: entry
            .description
            .and_then(|description| description.hostname)
            .unwrap_or_default(),
        availability: spec.availability?,
        is_up: entry.status?.state == Some(NodeState::READY)
            && manager.is_none_or(|manager| manager.reachability == Some(Reachability::REACHABLE)),
        is_manager: manager.is_some(),
        is_leader: manager.is_some_and(|manager| manager.leader == Some(true)),
        is_changing_role: (spec.role == Some(NodeSpecRoleEnum::MANAGER)) != manager.is_some(),
    })
}

/// Queries the swarm.
pub async fn observe(socket: &Path) -> Result<Swarm> {
    let docker = connect(socket)?;
    let stored = match docker.inspect_config(LOCK).await {
        Err(Error::DockerResponseServerError {
            status_code: 404, ..
        }) => None,
        config => {
            let config = config?;
            let Stored { lock, record } = Stored::of_config(&config)?;
            Some(((config.id.unwrap_or_default(), lock), record))
        }
    };
    let (entries, tasks) = (
        docker.list_nodes(None).await?,
        docker.list_tasks(None).await?,
    );
    let nodes: Option<Vec<_>> = entries
        .into_iter()
        .map(|entry| node(entry, &tasks))
        .collect();
    let nodes = nodes.context("Docker listed an incomplete node")?;
    let services = docker.list_services(None).await?;
    let (lock, record) = stored.unzip();
    Ok(Swarm {
        services: Some(services::replicas(&services, &tasks, &nodes)),
        nodes,
        lock,
        record: record.unwrap_or_default(),
    })
}

/// Takes the lock, unless it is held.
pub async fn lock(socket: &Path, lock: Lock, record: Record) -> Result<()> {
    let data = serde_json::to_vec(&Stored { lock, record })?;
    let config = ConfigSpec {
        name: Some(LOCK.into()),
        data: Some(STANDARD.encode(data)),
        ..ConfigSpec::default()
    };
    connect(socket)?.create_config(config).await?;
    Ok(())
}

/// Changes the swarm.
pub async fn apply(socket: &Path, change: &Change) -> Result<()> {
    let docker = connect(socket)?;
    match change {
        Change::Lock(wanted) => lock(socket, wanted.clone(), Record::default()).await?,
        Change::Unlock(id) => docker.delete_config(id).await?,
        Change::Availability(node, availability) => {
            let entry = docker.inspect_node(&node.id).await?;
            let host = entry
                .description
                .and_then(|description| description.hostname);
            ensure!(
                host.as_ref() == Some(&node.host),
                "node {} is not {}",
                node.id,
                node.host
            );
            let mut spec = entry.spec.context("the node has no spec")?;
            spec.availability = Some(*availability);
            docker
                .update_node(
                    &node.id,
                    spec,
                    UpdateNodeOptions {
                        version: node.version.try_into()?,
                    },
                )
                .await?;
        }
    }
    Ok(())
}
