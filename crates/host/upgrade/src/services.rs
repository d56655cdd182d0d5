//! The replicas of the swarm's services, which a rollout must not lose.

use std::collections::BTreeMap;

use bollard::models::{Service, Task, TaskState};
use hive_inventory::jobs::is_runner;
use serde::{Deserialize, Serialize};

use crate::swarm::Node;

/// The tasks of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replicas {
    /// How many there should be.
    pub desired: usize,
    /// Those that run on a ready node. Swarm counts a task as running only once it is healthy.
    pub running: usize,
    /// Those that no node can take at present.
    pub unplaceable: usize,
    /// The error of the task that failed last.
    pub error: Option<String>,
}

/// The replicated and global services by name. Jobs are left out.
pub(crate) fn replicas(
    services: &[Service],
    tasks: &[Task],
    nodes: &[Node],
) -> BTreeMap<String, Replicas> {
    let state = |task: &Task| task.status.as_ref()?.state;
    let error = |task: &Task| task.status.as_ref()?.err.clone();
    let is_on_ready_node = |task: &&Task| {
        let mut nodes = nodes.iter();
        nodes.any(|node| node.is_up && task.node_id.as_ref() == Some(&node.id))
    };
    let count = |service: &Service| {
        let spec = service
            .spec
            .as_ref()
            .filter(|spec| !is_runner(&spec.labels))?;
        let own = || tasks.iter().filter(|task| task.service_id == service.id);
        // A task that waits out its restart delay is wanted too.
        let wanted = || {
            own().filter(|task| {
                matches!(
                    task.desired_state,
                    Some(TaskState::READY | TaskState::RUNNING)
                )
            })
        };
        let mode = spec.mode.as_ref()?;
        let desired = match &mode.replicated {
            Some(replicated) => usize::try_from(replicated.replicas?).ok()?,
            None => mode
                .global
                .as_ref()
                .map(|_| wanted().filter(is_on_ready_node).count())?,
        };
        let failed = own()
            .filter(|task| matches!(state(task), Some(TaskState::FAILED | TaskState::REJECTED)));
        let replicas = Replicas {
            desired,
            running: wanted()
                .filter(is_on_ready_node)
                .filter(|task| state(task) == Some(TaskState::RUNNING))
                .count(),
            unplaceable: wanted()
                .filter(|task| state(task) == Some(TaskState::PENDING) && error(task).is_some())
                .count(),
            error: failed
                .max_by_key(|task| task.version.as_ref().map(|v| v.index))
                .and_then(error),
        };
        Some((spec.name.clone()?, replicas))
    };
    services.iter().filter_map(count).collect()
}
