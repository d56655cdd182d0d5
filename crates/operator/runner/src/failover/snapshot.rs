//! The state of the swarm at one moment.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use bollard::Docker;
use bollard::models::{self, NodeState, Reachability, TaskState};
use hive_inventory::jobs::is_runner;

/// Hosts and services are keyed by name.
#[derive(Debug, Clone, Default)]
pub struct Snapshot {
    pub leader: Option<String>,
    /// The reachable managers.
    pub managers: BTreeSet<String>,
    pub nodes: BTreeMap<String, NodeState>,
    /// Without jobs and services scaled to zero.
    pub services: BTreeMap<String, Service>,
}

#[derive(Debug, Clone, Default)]
pub struct Service {
    /// `None` for a global service.
    pub replicas: Option<usize>,
    /// The tasks that Swarm wants to run.
    pub tasks: Vec<Task>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Task {
    pub id: String,
    pub host: Option<String>,
    pub state: TaskState,
    pub error: Option<String>,
}

impl Snapshot {
    pub async fn read(docker: &Docker) -> Result<Self> {
        let (nodes, services, tasks) = tokio::try_join!(
            docker.list_nodes(None),
            docker.list_services(None),
            docker.list_tasks(None)
        )?;
        let (mut snapshot, mut hosts) = (Self::default(), BTreeMap::new());
        for node in nodes {
            let host = node
                .description
                .and_then(|d| d.hostname)
                .unwrap_or_default();
            let manager = node.manager_status.unwrap_or_default();
            if manager.leader == Some(true) {
                snapshot.leader = Some(host.clone());
            }
            if manager.reachability == Some(Reachability::REACHABLE) {
                snapshot.managers.insert(host.clone());
            }
            snapshot.nodes.insert(
                host.clone(),
                node.status
                    .and_then(|s| s.state)
                    .unwrap_or(NodeState::UNKNOWN),
            );
            hosts.insert(node.id, host);
        }
        let wanted = |task: &models::Task| {
            let status = task.status.clone()?;
            matches!(task.desired_state?, TaskState::READY | TaskState::RUNNING).then_some(Task {
                id: task.id.clone()?,
                host: hosts.get(&task.node_id).cloned(),
                state: status.state?,
                error: status.err,
            })
        };
        for service in services {
            let spec = service.spec.unwrap_or_default();
            let mode = spec.mode.unwrap_or_default();
            let replicas = mode
                .replicated
                .and_then(|r| usize::try_from(r.replicas?).ok());
            let own = tasks.iter().filter(|task| task.service_id == service.id);
            let is_complete = |task: &models::Task| {
                task.status.as_ref().and_then(|s| s.state) == Some(TaskState::COMPLETE)
            };
            let tasks: Vec<Task> = own.clone().filter_map(wanted).collect();
            let ran_once = tasks.is_empty() && own.clone().any(is_complete);
            if (mode.global.is_some() || replicas > Some(0))
                && !ran_once
                && !is_runner(&spec.labels)
            {
                snapshot
                    .services
                    .insert(spec.name.unwrap_or_default(), Service { replicas, tasks });
            }
        }
        Ok(snapshot)
    }

    pub fn check_stability(&self) -> Result<()> {
        for (host, state) in &self.nodes {
            ensure!(*state == NodeState::READY, "node {host} is {state}");
        }
        for (name, service) in &self.services {
            let (running, wanted) = (
                service.running().count(),
                service.replicas.unwrap_or(service.tasks.len()),
            );
            ensure!(
                running >= wanted,
                "service {name} runs {running} of {wanted} tasks"
            );
        }
        Ok(())
    }
}

impl Service {
    fn running(&self) -> impl Iterator<Item = &Task> {
        self.tasks
            .iter()
            .filter(|task| task.state == TaskState::RUNNING)
    }

    /// The tasks of a dead host still appear to run, so they are not counted.
    pub fn running_without(&self, host: &str) -> usize {
        self.running()
            .filter(|task| task.host.as_deref() != Some(host))
            .count()
    }
}
