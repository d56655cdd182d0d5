//! The parts of Docker's objects that jobs depend on.

use std::collections::BTreeMap;

use hive_inventory::jobs::JOBS_LABEL;
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use super::Outcome;
use hive_docker::{Engine, Result, Service, filter};

/// The services that define jobs, and the runners.
pub(super) fn with_jobs(engine: &Engine) -> Result<Vec<Service>> {
    engine.call(
        &format!("GET /services?{}", filter("label", JOBS_LABEL)),
        "",
    )
}

pub(crate) fn labels(spec: &Value) -> BTreeMap<String, String> {
    BTreeMap::deserialize(&spec["Labels"]).unwrap_or_default()
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Task {
    #[serde(rename = "ID")]
    pub id: String,
    #[serde(rename = "NodeID")]
    pub node: Option<String>,
    pub slot: Option<u64>,
    pub spec: Value,
    pub desired_state: TaskState,
    pub status: TaskStatus,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum TaskState {
    Running,
    Complete,
    #[serde(alias = "rejected")]
    Failed,
    #[serde(alias = "remove", alias = "orphaned")]
    Shutdown,
    #[serde(other)]
    Starting,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct TaskStatus {
    pub timestamp: Timestamp,
    pub state: TaskState,
    pub err: Option<String>,
    #[serde(default)]
    container_status: ContainerStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ContainerStatus {
    #[serde(rename = "ContainerID")]
    id: String,
    exit_code: i64,
}

impl Task {
    /// `None` until its host has reported its end.
    pub fn outcome(&self) -> Option<Outcome> {
        let error = self.status.err.clone().unwrap_or_default();
        Some(
            match (
                self.status.state,
                u8::try_from(self.status.container_status.exit_code),
            ) {
                (TaskState::Starting | TaskState::Running, _) => return None,
                (TaskState::Complete, _) => Outcome::Succeeded,
                (TaskState::Shutdown, _) => Outcome::Lost,
                // A container that cannot start has an exit code too, but only the message explains it.
                (TaskState::Failed, Ok(status @ 1..)) if error.contains("non-zero exit") => {
                    Outcome::Exited { status }
                }
                (TaskState::Failed, _) => Outcome::Failed { error },
            },
        )
    }

    pub fn has_output(&self) -> bool {
        self.status.state != TaskState::Starting
            && !self.status.container_status.id.is_empty()
            && !matches!(self.outcome(), Some(Outcome::Failed { .. }))
    }

    pub fn is_wanted(&self) -> bool {
        self.desired_state != TaskState::Shutdown
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum NodeState {
    Ready,
    Down,
    /// It has not registered with a new leader yet.
    #[serde(other)]
    Unknown,
}

/// The nodes, and the time on a manager. The operator's clock is never used.
pub(super) struct Swarm {
    pub now: Timestamp,
    me: Value,
    nodes: Vec<Value>,
}

impl Swarm {
    pub fn read(engine: &Engine) -> Result<Self> {
        let info: Value = engine.call("GET /info", "")?;
        Ok(Self {
            now: Timestamp::deserialize(&info["SystemTime"])?,
            me: info["Swarm"]["NodeID"].clone(),
            nodes: engine.call("GET /nodes", "")?,
        })
    }

    /// The number of nodes that take new tasks.
    pub fn available(&self) -> usize {
        let is_available = |node: &&Value| {
            node["Status"]["State"] == "ready" && node["Spec"]["Availability"] == "active"
        };
        self.nodes.iter().filter(is_available).count()
    }

    pub fn is_leader(&self) -> bool {
        self.nodes
            .iter()
            .any(|node| node["ID"] == self.me && node["ManagerStatus"]["Leader"] == true)
    }

    fn node(&self, task: &Task) -> Option<&Value> {
        self.nodes
            .iter()
            .find(|node| node["ID"].as_str() == task.node.as_deref())
    }

    pub fn host(&self, task: &Task) -> Option<String> {
        Some(
            self.node(task)?["Description"]["Hostname"]
                .as_str()?
                .to_owned(),
        )
    }

    /// `None` if the task is not assigned. A removed node counts as down.
    pub fn node_state(&self, task: &Task) -> Option<NodeState> {
        task.node.as_ref()?;
        let state = self
            .node(task)
            .and_then(|node| NodeState::deserialize(&node["Status"]["State"]).ok());
        Some(state.unwrap_or(NodeState::Down))
    }

    pub fn is_reachable(&self, task: &Task) -> bool {
        self.node_state(task) == Some(NodeState::Ready)
    }

    /// Swarm reports a task as running only once it is healthy.
    pub fn is_running(&self, task: &Task) -> bool {
        task.is_wanted() && task.status.state == TaskState::Running && self.is_reachable(task)
    }
}
