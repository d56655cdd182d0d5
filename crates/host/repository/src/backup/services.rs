//! The swarm's services: what they mount, and stopping them for a restore.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use hive_access::jobs::runner;
use hive_docker::Engine;
use hive_inventory::seed::Peer;
use hive_snapshots::services::Scale;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::agent::{client, may_control};
use crate::backup::volume;
use crate::error::{Result, fail};
use crate::host::Host;
use crate::report::Stage;

/// For services to stop, and to start.
pub const TIMEOUT: Duration = Duration::from_secs(300);
/// For the volume driver to release a volume after its last container.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const STACK_LABEL: &str = "com.docker.stack.namespace";

/// A mount, as Docker's API describes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Mount {
    pub r#type: String,
    pub source: String,
    pub target: String,
    pub read_only: bool,
    pub volume_options: VolumeOptions,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct VolumeOptions {
    pub driver_config: Driver,
    pub subpath: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Driver {
    pub name: String,
    pub options: BTreeMap<String, String>,
}

impl Mount {
    pub fn is_named_volume(&self) -> bool {
        self.r#type == "volume" && !self.source.is_empty()
    }

    /// Whether its data outlives a task.
    pub fn is_persistent(&self) -> bool {
        self.r#type == "bind" || self.is_named_volume()
    }

    /// Whether it is the same volume as `other`, or the same host directory or part of it.
    pub fn is_part_of(&self, other: &Self) -> bool {
        self.r#type == other.r#type && Path::new(&self.source).starts_with(&other.source)
    }

    pub fn contains(&self, directory: &str) -> bool {
        Path::new(directory).starts_with(&self.target)
    }

    pub fn is_below(&self, directory: &str) -> bool {
        Path::new(&self.target).starts_with(directory)
    }
}

pub struct Service {
    pub mounts: Vec<Mount>,
    /// `None` for a job.
    pub scale: Option<Scale>,
    pub stack: Option<String>,
}

pub type Services = BTreeMap<String, Service>;

/// A task that was assigned to a node.
struct Task {
    node: String,
    is_wanted: bool,
    state: TaskState,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum TaskState {
    Running,
    Complete,
    #[serde(
        alias = "failed",
        alias = "rejected",
        alias = "orphaned",
        alias = "remove"
    )]
    Shutdown,
    #[serde(other)]
    Starting,
}

impl Task {
    fn is_on(&self, name: &str) -> bool {
        self.node == name || name.split('.').next() == Some(&self.node)
    }

    /// Its host, if that responds.
    fn peer<'a>(&self, stage: &'a Stage) -> Option<&'a Peer> {
        stage
            .reports()
            .map(|(peer, _)| peer)
            .find(|peer| self.is_on(&peer.host))
    }
}

/// Polls until `pending` names nothing more.
pub fn wait(timeout: Duration, mut pending: impl FnMut() -> Result<Option<String>>) -> Result {
    let start = Instant::now();
    loop {
        match pending().unwrap_or_else(|error| Some(error.to_string())) {
            None => return Ok(()),
            Some(reason) if start.elapsed() > timeout => fail!("{reason}"),
            Some(_) => std::thread::sleep(POLL_INTERVAL),
        }
    }
}

/// The engine of a manager with quorum.
pub struct Swarm(pub Engine);

impl Swarm {
    /// It prefers this host, which is the last to fail during an operation that it runs.
    pub fn connect(host: &Host, stage: &Stage) -> Result<Self> {
        let managers = stage
            .reports()
            .filter(|(peer, report)| may_control(peer) && report.services.is_some());
        match managers.min_by_key(|(peer, _)| **peer != host.me) {
            Some((peer, _)) => Ok(Self(client::engine(host, peer))),
            None => fail!(
                "no manager has quorum (see `hive status`){}",
                stage.unreachable()
            ),
        }
    }

    pub fn services(&self) -> Result<Services> {
        let service = |it: hive_docker::Service| {
            let mounts = Option::deserialize(&it.spec["TaskTemplate"]["ContainerSpec"]["Mounts"])?;
            let service = Service {
                mounts: mounts.unwrap_or_default(),
                stack: it.spec["Labels"][STACK_LABEL].as_str().map(str::to_owned),
                scale: Scale::of(&it.spec),
            };
            Ok((it.name().to_owned(), service))
        };
        hive_docker::Service::all(&self.0)?
            .into_iter()
            .map(service)
            .collect()
    }

    /// The image of each service.
    pub fn images(&self) -> Result<BTreeMap<String, String>> {
        let image = |it: &hive_docker::Service| {
            let image = it.spec["TaskTemplate"]["ContainerSpec"]["Image"].as_str()?;
            Some((it.name().to_owned(), image.to_owned()))
        };
        Ok(hive_docker::Service::all(&self.0)?
            .iter()
            .filter_map(image)
            .collect())
    }

    /// The service's tasks by slot, the newest first.
    fn tasks(&self, service: &str) -> Result<Vec<Task>> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Listed {
            #[serde(default, rename = "NodeID")]
            node: String,
            slot: Option<u64>,
            created_at: Timestamp,
            desired_state: TaskState,
            status: Status,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Status {
            state: TaskState,
        }
        let Some(service) = hive_docker::Service::find(&self.0, service)? else {
            return Ok(Vec::new());
        };
        let (mut tasks, nodes): (Vec<Listed>, Vec<Value>) =
            (service.tasks(&self.0)?, self.0.call("GET /nodes", "")?);
        tasks.sort_by_key(|it| (it.slot, std::cmp::Reverse(it.created_at)));
        let task = |it: Listed| {
            let node = nodes.iter().find(|node| node["ID"] == it.node)?;
            Some(Task {
                node: node["Description"]["Hostname"].as_str()?.to_owned(),
                is_wanted: it.desired_state != TaskState::Shutdown,
                state: it.status.state,
            })
        };
        Ok(tasks.into_iter().filter_map(task).collect())
    }

    /// The responding host that has, or last had, the service's first task.
    pub fn last_host<'a>(&self, stage: &'a Stage, service: &str) -> Result<Option<&'a Peer>> {
        Ok(self
            .tasks(service)?
            .iter()
            .find_map(|task| task.peer(stage)))
    }

    /// Returns once these services and their jobs have no tasks, and nothing uses the volumes.
    pub fn wait_for_stop(
        &self,
        host: &Host,
        services: &BTreeSet<String>,
        volumes: &BTreeSet<String>,
    ) -> Result {
        // A job may have started since the operation was planned.
        let is_runner =
            |name: &str| (services.iter()).any(|it| name.starts_with(&runner::name(it, "")));
        let mut names = Vec::from_iter(self.services()?.into_keys());
        names.retain(|name| services.contains(name) || is_runner(name));
        let mut stage = Stage::gather(host);
        wait(TIMEOUT, || {
            for name in &names {
                let is_active = |task: &Task| {
                    matches!(task.state, TaskState::Running | TaskState::Starting)
                        && task.peer(&stage).is_some()
                };
                if stage.task(name, 0).is_ok() || self.tasks(name)?.iter().any(is_active) {
                    stage = Stage::gather(host);
                    return Ok(Some(format!(
                        "service {name} has not stopped; see `hive ps {name}`"
                    )));
                }
            }
            Ok(None)
        })?;
        wait(RELEASE_TIMEOUT, || {
            let stage = Stage::gather(host);
            Ok(volumes.iter().find_map(|name| {
                let peer = &volume::user(&stage, name)?.host;
                Some(format!(
                    "volume {name} is in use on {peer} by a container outside the swarm's services; stop it first"
                ))
            }))
        })
    }

    /// Returns once the service has a task, which must be on the host `required`, if there is one.
    pub fn wait_for_start(&self, service: &str, required: Option<&str>) -> Result {
        wait(TIMEOUT, || {
            let mut tasks = self.tasks(service)?;
            // A task on a host that is down is still reported as running.
            tasks.retain(|it| it.is_wanted && it.state == TaskState::Running);
            Ok(match required {
                _ if tasks.is_empty() => Some(format!(
                    "the data is restored, but service {service} has not started; see `hive ps {service}`"
                )),
                Some(name) if !tasks.iter().any(|task| task.is_on(name)) => Some(format!(
                    "the data is restored on {name}, but service {service} runs elsewhere; constrain it to that host with `placement`"
                )),
                _ => None,
            })
        })
    }
}
