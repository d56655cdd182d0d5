//! The swarm's services: what they mount, and stopping them for a restore.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use hive_access::jobs::scheduler::PAUSED_LABEL;
use hive_inventory::jobs::RUNNER_LABEL;
use hive_inventory::seed::Peer;
use hive_system::Program;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::agent::may_control;
use crate::error::{Result, fail};
use crate::host::{Host, short_name};
use crate::report::Stage;

const TIMEOUT: Duration = Duration::from_secs(120);
const STACK_LABEL: &str = "com.docker.stack.namespace";
/// A global service cannot be scaled, so it is stopped with a constraint that no node meets.
const NO_NODE: &str = "node.id==stopped-for-hive-backup-restore";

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

/// How many tasks a service wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scale {
    Replicas(u64),
    Global,
}

/// Changes a specification as [`Swarm::stop`] and [`Swarm::mark`] would, and returns its scale.
pub fn stop_specification(spec: &mut Value) -> Scale {
    spec["Labels"][PAUSED_LABEL] = "".into();
    if spec["Mode"]["Global"].is_object() {
        let constraints = &mut spec["TaskTemplate"]["Placement"]["Constraints"];
        let own = constraints.as_array().cloned().unwrap_or_default();
        *constraints = own.into_iter().chain([NO_NODE.into()]).collect();
        return Scale::Global;
    }
    let replicas = std::mem::replace(&mut spec["Mode"]["Replicated"]["Replicas"], 0.into());
    Scale::Replicas(replicas.as_u64().unwrap_or(1))
}

pub struct Service {
    pub mounts: Vec<Mount>,
    /// `None` for a job.
    pub scale: Option<Scale>,
    pub stack: Option<String>,
}

pub type Services = BTreeMap<String, Service>;

/// A task that was assigned to a host which responds.
pub struct Task<'a> {
    pub peer: &'a Peer,
    state: String,
}

impl Task<'_> {
    pub fn is_running(&self) -> bool {
        self.state == "Running"
    }

    pub fn has_ended(&self) -> bool {
        ["Complete", "Shutdown", "Failed", "Rejected", "Orphaned"].contains(&self.state.as_str())
    }
}

/// The Docker client, connected to a manager with quorum.
pub struct Swarm(Program);

impl Swarm {
    pub fn connect(host: &Host, stage: &Stage) -> Result<Self> {
        Ok(Self(Self::manager(host, stage)?.arg("service")))
    }

    /// The client without a subcommand.
    pub fn manager(host: &Host, stage: &Stage) -> Result<Program> {
        let mut trusted = stage.reports().filter(|(peer, _)| may_control(peer));
        match trusted.find(|(_, report)| report.services.is_some()) {
            Some((peer, _)) => Ok(host.docker(peer).within(TIMEOUT)),
            None => fail!(
                "no manager has quorum (see `hive status`){}",
                stage.unreachable()
            ),
        }
    }

    fn run(&self, args: &[&str]) -> Result<String> {
        Ok(self.0.clone().args(args).text()?)
    }

    pub fn services(&self) -> Result<Services> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Spec {
            name: String,
            task_template: Template,
            mode: Mode,
            labels: Option<BTreeMap<String, String>>,
        }
        #[derive(Default, Deserialize)]
        #[serde(default, rename_all = "PascalCase")]
        struct Template {
            container_spec: Container,
        }
        #[derive(Default, Deserialize)]
        #[serde(default, rename_all = "PascalCase")]
        struct Container {
            mounts: Vec<Mount>,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Mode {
            replicated: Option<Replicated>,
            global: Option<IgnoredAny>,
        }
        #[derive(Default, Deserialize)]
        #[serde(default, rename_all = "PascalCase")]
        struct Replicated {
            replicas: u64,
        }
        let ids = self.run(&["ls", "--quiet"])?;
        if ids.trim().is_empty() {
            return Ok(Services::new());
        }
        let inspect = self.0.clone().args(["inspect", "--format={{json .Spec}}"]);
        let specs = inspect.args(ids.lines()).text()?;
        let service = |line| {
            let spec: Spec = serde_json::from_str(line)?;
            let replicas = spec.mode.replicated.map(|r| Scale::Replicas(r.replicas));
            let labels = spec.labels.unwrap_or_default();
            let service = Service {
                mounts: spec.task_template.container_spec.mounts,
                stack: labels.get(STACK_LABEL).cloned(),
                scale: replicas
                    .or(spec.mode.global.map(|_| Scale::Global))
                    .filter(|_| !labels.contains_key(RUNNER_LABEL)),
            };
            Ok((spec.name, service))
        };
        specs.lines().map(service).collect()
    }

    /// The image of each service.
    pub fn images(&self) -> Result<BTreeMap<String, String>> {
        let ids = self.run(&["ls", "--quiet"])?;
        if ids.trim().is_empty() {
            return Ok(BTreeMap::new());
        }
        let format =
            "--format={{.Spec.Name}} {{with .Spec.TaskTemplate.ContainerSpec}}{{.Image}}{{end}}";
        let text = (self.0.clone().args(["inspect", format]).args(ids.lines())).text()?;
        let pairs = text.lines().filter_map(|line| line.trim().split_once(' '));
        Ok(pairs
            .map(|(name, image)| (name.into(), image.into()))
            .collect())
    }

    /// The service's tasks by slot, the newest first.
    pub fn tasks<'a>(&self, stage: &'a Stage, service: &str) -> Result<Vec<Task<'a>>> {
        let text = self.run(&["ps", "--format={{.Node}} {{.CurrentState}}", service])?;
        let task = |line: &str| {
            let mut fields = line.split(' ');
            let node = fields.next()?;
            let (peer, _) = stage
                .reports()
                .find(|(peer, _)| node == peer.host || node == short_name(peer))?;
            let state = fields.next()?.to_owned();
            Some(Task { peer, state })
        };
        Ok(text.lines().filter_map(task).collect())
    }

    fn update(&self, service: &str, options: &[&str]) -> Result {
        let update = ["update", "--detach", "--no-resolve-image"];
        self.run(&[&update, options, &[service]].concat()).map(drop)
    }

    /// Keeps jobs and deployments away from the service until [`Self::start`].
    pub fn mark(&self, service: &str) -> Result {
        let pause = || self.update(service, &["--label-add", PAUSED_LABEL]);
        // The swarm's own write may conflict once.
        pause().or_else(|_| pause())
    }

    pub fn stop(&self, service: &str, scale: Scale) -> Result {
        match scale {
            Scale::Replicas(_) => self.update(service, &["--replicas=0"]),
            Scale::Global => self.update(service, &["--constraint-add", NO_NODE]),
        }
    }

    pub fn start(&self, service: &str, scale: Scale) -> Result {
        match scale {
            Scale::Replicas(count) => self.update(
                service,
                &[&format!("--replicas={count}"), "--label-rm", PAUSED_LABEL],
            )?,
            Scale::Global => self.update(
                service,
                &["--constraint-rm", NO_NODE, "--label-rm", PAUSED_LABEL],
            )?,
        }
        // Otherwise `hive rollback` would return to the stopped definition. The swarm's own write may conflict once.
        self.update(service, &[])
            .or_else(|_| self.update(service, &[]))
    }
}
