//! The daemon's requests to this host's Docker Engine: the swarm, containers, events and node labels.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bollard::Docker;
use bollard::models::{self, EndpointResource, NodeSpecRoleEnum, NodeState, TaskState};
use bollard::query_parameters::{
    EventsOptions, InspectNetworkOptions, ListContainersOptions, ListNodesOptions,
    ListServicesOptions, ListTasksOptions, UpdateNodeOptions,
};
use futures_util::StreamExt;
use tokio::time::timeout;

use super::error::{Error, Result};
use super::marks::Relabel;
use super::observation::Container;
use super::view::{Node, Service, Stage, SwarmView, Task};
use super::wish;
use crate::docker::{self, Client};
use crate::paths::Paths;
use crate::swarm::{sign, takes_part};
use crate::volumes::locked;

/// A later response is too old for a quorum proof.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout of a request that must not delay the list of containers.
const DETAIL_TIMEOUT: Duration = Duration::from_secs(1);
/// The states in a ping's `Swarm` header of a node that is not a working member.
const OUTSIDE: [&str; 3] = ["inactive", "pending", "locked"];
/// The container label with the task's ID.
const TASK_LABEL: &str = "com.docker.swarm.task.id";
/// Docker's bridge between overlay networks and the host.
const GATEWAY_BRIDGE: &str = "docker_gwbridge";
/// The relevant events. Their types are listed, because one that bollard does not know ends the stream.
const EVENT_TYPES: [&str; 3] = ["container", "service", "node"];
const EVENTS: [&str; 6] = [
    "start",
    "die",
    "health_status",
    "create",
    "update",
    "remove",
];

/// The engine behind a socket.
#[derive(Debug, Clone)]
pub struct Engine {
    client: Client,
    socket: PathBuf,
    /// The node's certificate, while it is in a swarm.
    certificate: PathBuf,
    gateway: Arc<Mutex<Gateway>>,
}

/// The last known state of `docker_gwbridge`.
#[derive(Debug, Default)]
struct Gateway {
    id: Option<String>,
    /// By container ID.
    addresses: HashMap<String, Vec<IpAddr>>,
}

/// This node's role in the swarm.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Membership {
    /// It is in no swarm, or the engine is still starting.
    None,
    /// A worker.
    Worker(String),
    /// A manager.
    Manager(String),
}

impl Engine {
    /// The engine of these paths.
    pub fn new(paths: &Paths) -> Self {
        Self {
            client: Client::new(&paths.docker),
            socket: paths.docker.clone(),
            certificate: paths.docker_certificate.clone(),
            gateway: Arc::default(),
        }
    }

    pub(crate) async fn read_membership(&self) -> Result<Membership> {
        // A ping is cheap, while `docker info` starts several programs.
        let ping = timeout(TIMEOUT, sign(self.socket.clone(), self.certificate.clone())).await;
        let ping = ping.map_err(|_| docker::Error::Timeout {
            doing: "a ping",
            within: TIMEOUT,
        })?;
        match ping? {
            (_, Some(member)) if member.manager => return Ok(Membership::Manager(member.node)),
            (_, Some(member)) => return Ok(Membership::Worker(member.node)),
            (Some(state), None) if OUTSIDE.contains(&state.as_str()) => {
                return Ok(Membership::None);
            }
            _ => {}
        }
        let info = async |docker: Docker| docker.info().await;
        let info = self
            .client
            .request("reading the engine status", TIMEOUT, info);
        let swarm = info.await?.swarm.unwrap_or_default();
        let is_member = takes_part(&swarm);
        let node = swarm.node_id.unwrap_or_default();
        Ok(match (is_member, swarm.control_available) {
            (false, _) => Membership::None,
            (true, Some(true)) => Membership::Manager(node),
            (true, _) => Membership::Worker(node),
        })
    }

    /// Works only on a manager.
    pub(crate) async fn read_swarm(&self) -> Result<SwarmView> {
        let (client, docker) = (&self.client, self.client.connect()?);
        let request = docker.list_services(None::<ListServicesOptions>);
        let listed = client
            .wait("listing the swarm's services", TIMEOUT, request)
            .await?;
        let mut services: Vec<Service> = listed.into_iter().filter_map(service).collect();
        services.sort_by(|a, b| (&a.created, &a.id).cmp(&(&b.created, &b.id)));
        if !services.is_empty() {
            let ids = services.iter().map(|service| service.id.clone()).collect();
            let request = docker.list_tasks(Some(ListTasksOptions {
                filters: Some(HashMap::from([("service".to_owned(), ids)])),
            }));
            for listed in client.wait("listing tasks", TIMEOUT, request).await? {
                let id = listed.service_id.clone().unwrap_or_default();
                if let Some(service) = services.iter_mut().find(|service| service.id == id) {
                    service.tasks.push(task(listed));
                }
            }
        }
        let request = docker.list_nodes(None::<ListNodesOptions>);
        let listed = client
            .wait("listing the swarm's nodes", TIMEOUT, request)
            .await?;
        let mut nodes: Vec<Node> = listed.into_iter().map(node).collect();
        nodes.sort_by(|a, b| a.id.cmp(&b.id));
        for service in &mut services {
            service.tasks.sort_by(|a, b| a.id.cmp(&b.id));
        }
        Ok(SwarmView { services, nodes })
    }

    /// The containers of the tasks that run on this host and are not unhealthy, with their IDs, by task ID.
    pub(super) async fn read_containers(&self) -> Result<BTreeMap<String, (String, Container)>> {
        let docker = self.client.connect()?;
        let filters = HashMap::from([
            ("label".to_owned(), owned(&[TASK_LABEL])),
            ("status".to_owned(), owned(&["running"])),
            ("health".to_owned(), owned(&["none", "healthy"])),
        ]);
        let request = docker.list_containers(Some(ListContainersOptions {
            filters: Some(filters),
            ..ListContainersOptions::default()
        }));
        let listed = self
            .client
            .wait("listing containers", TIMEOUT, request)
            .await?;
        let mut addresses = self.gateway_addresses(&docker).await;
        let containers = listed.into_iter().filter_map(|container| {
            let task = container.labels?.remove(TASK_LABEL)?;
            let id = container.id?;
            let addresses = (addresses.as_mut()).map(|all| all.remove(&id).unwrap_or_default());
            Some((task, (id, Container { addresses })))
        });
        Ok(containers.collect())
    }

    /// The PID of a container's main process, if it is running and Docker responds.
    pub(super) async fn read_pid(&self, container: &str) -> Option<u32> {
        let inspect = async |docker: Docker| docker.inspect_container(container, None).await;
        let response = self
            .client
            .request("inspecting a container", DETAIL_TIMEOUT, inspect);
        response.await.ok()?.state?.pid?.try_into().ok()
    }

    /// The addresses on `docker_gwbridge` by container ID, or the previous ones if Docker is slow. `None` until it has
    /// responded once.
    ///
    /// The network is requested by ID, because a manager looks a name up in the swarm, which blocks during an election.
    async fn gateway_addresses(&self, docker: &Docker) -> Option<HashMap<String, Vec<IpAddr>>> {
        let id = locked(&self.gateway).id.clone();
        let (network, within) = match &id {
            Some(id) => (id.as_str(), DETAIL_TIMEOUT),
            None => (GATEWAY_BRIDGE, TIMEOUT),
        };
        let request = docker.inspect_network(network, None::<InspectNetworkOptions>);
        let response = self
            .client
            .wait("inspecting a network", within, request)
            .await;
        let mut gateway = locked(&self.gateway);
        match response {
            Ok(network) => {
                let endpoints = network.containers.unwrap_or_default().into_iter();
                *gateway = Gateway {
                    id: network.id,
                    addresses: endpoints
                        .map(|(id, endpoint)| (id, addresses(&endpoint)))
                        .collect(),
                };
            }
            // It does not exist yet, or was recreated.
            Err(docker::Error::Refused { status: 404, .. }) => *gateway = Gateway::default(),
            Err(_) => {}
        }
        gateway.id.as_ref().map(|_| gateway.addresses.clone())
    }

    /// Calls `on_event` for each event until the stream ends.
    pub(super) async fn watch_events(&self, mut on_event: impl FnMut()) -> Result<()> {
        let docker = self.client.connect()?;
        let mut events = Box::pin(docker.events(Some(EventsOptions {
            filters: Some(HashMap::from([
                ("type".to_owned(), owned(&EVENT_TYPES)),
                ("event".to_owned(), owned(&EVENTS)),
            ])),
            ..EventsOptions::default()
        })));
        while let Some(event) = events.next().await {
            event.map_err(|error| self.client.classify("following events", error))?;
            on_event();
        }
        Ok(())
    }

    /// Changes the labels of a node, unless it was updated since they were decided.
    pub(super) async fn update_labels(&self, change: &Relabel) -> Result<()> {
        let (doing, docker) = ("labelling a node", self.client.connect()?);
        let request = docker.inspect_node(&change.node);
        let node = self.client.wait(doing, TIMEOUT, request).await?;
        if node.version.and_then(|version| version.index) != Some(change.version) {
            return Err(Error::NodeChanged(change.host.clone()));
        }
        let mut spec = node.spec.unwrap_or_default();
        let labels = spec.labels.get_or_insert_default();
        for (label, value) in &change.labels {
            match value {
                Some(value) => labels.insert(label.clone(), value.clone()),
                None => labels.remove(label),
            };
        }
        let version = change.version.cast_signed();
        let request = docker.update_node(&change.node, spec, UpdateNodeOptions { version });
        Ok(self.client.wait(doing, TIMEOUT, request).await?)
    }
}

fn owned(values: &[&str]) -> Vec<String> {
    values.iter().map(|&value| value.to_owned()).collect()
}

/// The IPv4 and IPv6 addresses, without prefix lengths.
fn addresses(end: &EndpointResource) -> Vec<IpAddr> {
    let with_prefix = [&end.ipv4_address, &end.ipv6_address];
    let plain = with_prefix.into_iter().flatten().filter_map(|text| {
        let ip = text.split('/').next()?;
        ip.parse().ok()
    });
    plain.collect()
}

/// `None` for a service without a virtual IP or mark.
fn service(listed: models::Service) -> Option<Service> {
    let spec = listed.spec?;
    let labels = spec.labels.unwrap_or_default().into_iter();
    let labels: BTreeMap<String, String> = labels.filter(|(label, _)| wish::ours(label)).collect();
    if labels.is_empty() {
        return None;
    }
    // Docker's default is one replica.
    let single = spec.mode.is_none_or(|mode| {
        let replicas = |r: models::ServiceSpecModeReplicated| r.replicas.unwrap_or(1) <= 1;
        mode.global.is_none() && mode.replicated.is_none_or(replicas)
    });
    Some(Service {
        id: listed.id?,
        name: spec.name.unwrap_or_default(),
        created: listed.created_at.unwrap_or_default(),
        labels,
        single,
        tasks: Vec::new(),
    })
}

fn task(listed: models::Task) -> Task {
    let state = listed.status.and_then(|status| status.state);
    Task {
        id: listed.id.unwrap_or_default(),
        node: listed.node_id.filter(|id| !id.is_empty()),
        created: listed.created_at.unwrap_or_default(),
        // One that is ready waits until the swarm has it run, as after a crash.
        wanted: matches!(
            listed.desired_state,
            Some(TaskState::READY | TaskState::RUNNING)
        ),
        stage: state.map_or(Stage::Coming, stage),
    }
}

fn stage(state: TaskState) -> Stage {
    match state {
        TaskState::STARTING => Stage::Starting,
        TaskState::RUNNING => Stage::Running,
        TaskState::COMPLETE
        | TaskState::SHUTDOWN
        | TaskState::FAILED
        | TaskState::REJECTED
        | TaskState::REMOVE
        | TaskState::ORPHANED => Stage::Ended,
        _ => Stage::Coming,
    }
}

fn node(entry: models::Node) -> Node {
    let spec = entry.spec.unwrap_or_default();
    let state = entry.status.and_then(|status| status.state);
    // Managers that were lost before `hive recover` keep their role in the spec, but are not in Raft.
    let votes = entry.manager_status.is_some() || state == Some(NodeState::READY);
    let host = entry
        .description
        .and_then(|description| description.hostname);
    Node {
        id: entry.id.unwrap_or_default(),
        host: host.unwrap_or_default(),
        version: entry
            .version
            .and_then(|version| version.index)
            .unwrap_or_default(),
        manager: votes && spec.role == Some(NodeSpecRoleEnum::MANAGER),
        leader: entry.manager_status.and_then(|status| status.leader) == Some(true),
        down: state == Some(NodeState::DOWN),
        labels: spec.labels.unwrap_or_default().into_iter().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dockers_lists_are_parsed() {
        let read = |mode: &str| {
            let text = format!(
                r#"{{"ID":"s1","CreatedAt":"2026-11-20T12:00:00.1Z","Spec":{{"Name":"web","Mode":{mode},
                "Labels":{{"HIVE_VIP":"10.0.0.9","com.example":"x"}}}}}}"#
            );
            service(serde_json::from_str(&text).unwrap()).unwrap()
        };
        let one = read(r#"{"Replicated":{"Replicas":1}}"#);
        assert!(one.single && one.labels.len() == 1);
        assert!(!read(r#"{"Replicated":{"Replicas":2}}"#).single);
        let other = serde_json::from_str(r#"{"ID":"s2","Spec":{"Name":"x"}}"#).unwrap();
        assert_eq!(service(other), None);
        let listed: models::Task = serde_json::from_str(
            r#"{"ID":"t","ServiceID":"s1","NodeID":"n","CreatedAt":"2026-11-20T12:00:01Z",
            "Status":{"State":"running"},"DesiredState":"shutdown"}"#,
        )
        .unwrap();
        let task = task(listed);
        assert!(!task.wanted && task.stage == Stage::Running);
        let entry: models::Node = serde_json::from_str(
            r#"{"ID":"n","Version":{"Index":9},"Spec":{"Labels":{"a":"true"},"Role":"manager"},
            "Description":{"Hostname":"h0"},"Status":{"State":"down"},"ManagerStatus":{"Leader":true}}"#,
        )
        .unwrap();
        let node = node(entry);
        assert!(node.manager && node.leader && node.down && node.version == 9);
    }

    #[test]
    fn managers_lost_before_a_recovery_do_not_count_towards_quorum() {
        let is_manager = |state: &str, raft: &str| {
            let text =
                format!(r#"{{"Spec":{{"Role":"manager"}},"Status":{{"State":"{state}"}}{raft}}}"#);
            node(serde_json::from_str(&text).unwrap()).manager
        };
        assert!(!is_manager("down", "") && !is_manager("unknown", ""));
        assert!(is_manager(
            "down",
            r#","ManagerStatus":{"Reachability":"unreachable"}"#
        ));
        assert!(is_manager("ready", ""), "it is being promoted");
    }
}
