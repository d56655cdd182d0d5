//! What each host knows, gathered from the whole stage.

mod ages;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hive_access::jobs;
use hive_docker::Engine;
use hive_inventory::disk::RUN_STATUS;
use hive_inventory::jobs::RUNNER_LABEL;
use hive_inventory::node::NodeStatus;
use hive_inventory::seed::Peer;
use hive_inventory::usage::{self, HostUsage};
use hive_inventory::volumes::PoolReport;
use hive_snapshots::instant::Reports;
use hive_snapshots::rollback::{Journal, Scope};
use hive_system::{docker_http, heartbeat};
use hive_volumes::health::findings::{self, Findings};
use hive_volumes::record::document::CONFIG_PREFIX;
use hive_volumes::sets::readiness::{self, Readiness, has_image};
use jiff::Timestamp;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use crate::backup::declared;
use crate::error::{Result, fail};
use crate::host::{DOCKER_SOCKET, Host, is_repository, short_name};
use crate::machine::Machine;
use crate::{agent, backup, files, https, logs};

/// A manager without quorum blocks requests for much longer.
const DOCKER_TIMEOUT: Duration = Duration::from_secs(8);
/// The leader rewrites its file every 15 s.
const FAILOVER_MAX_AGE: Duration = Duration::from_secs(60);

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    pub status: Option<NodeStatus>,
    pub tasks: Vec<Task>,
    /// `None` unless the host is a manager with quorum.
    pub services: Option<BTreeMap<String, Replicas>>,
    pub backups: Vec<backup::Health>,
    pub log_errors: BTreeMap<String, u64>,
    pub machine: Option<Machine>,
    /// The targets of unfinished restores.
    pub restores: Vec<String>,
    /// The volumes of the restores that are running or unfinished.
    pub restoring: BTreeSet<String>,
    /// Whether `hive volumes import` can write on this host.
    pub accepts_imports: bool,
    pub log_port: Option<u16>,
    /// The IDs, tags and digests of the host's images; `None` if they are unknown.
    pub images: Option<Vec<String>>,
    /// The services with mirrored volumes. Only the leader reports them.
    pub failover: Option<Vec<Readiness>>,
    /// The past faults of the host's volumes.
    pub volume_findings: Findings,
    /// The thin pools besides the one in `status`.
    pub other_pools: Vec<PoolReport>,
    /// `None` unless the host is a manager with quorum.
    pub jobs: Option<Vec<jobs::Overview>>,
    /// `None` without a recent measurement.
    pub usage: Option<HostUsage>,
    /// Those of the host's HTTPS proxy.
    pub certificates: Vec<https::Certificate>,
    /// These two are always true. Hosts of release 0.5.0 use fewer features of an agent that omits them.
    pub sessions: bool,
    pub checkpoints: bool,
    /// Whether it can switch a volume to a snapshot, which release 0.5.0 cannot.
    pub switches: bool,
    /// `None` unless the host is a manager with quorum.
    pub rollback: Option<Scope>,
    /// `None` unless the host is a manager with quorum.
    pub volume_records: Option<Vec<declared::Spec>>,
    /// By service, the Unix time of the oldest image that it runs on the host.
    pub image_dates: BTreeMap<String, i64>,
    /// By service. Empty unless the host is a manager with quorum.
    pub service_ages: BTreeMap<String, ages::Age>,
}

/// A running container of a service.
#[derive(Debug, Serialize, Deserialize)]
pub struct Task {
    pub service: String,
    /// `None` for a global service.
    pub slot: Option<u64>,
    pub container: String,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Replicas {
    pub running_tasks: u64,
    pub desired_tasks: u64,
}

impl Report {
    pub fn pools(&self) -> impl Iterator<Item = &PoolReport> {
        let first = self
            .status
            .as_ref()
            .and_then(|s| s.volumes.as_ref()?.pool.as_ref());
        first.into_iter().chain(&self.other_pools)
    }

    /// A part that cannot be read is left empty, so that the others are still reported.
    pub fn local(host: &Host) -> Self {
        let mut report = Self {
            status: status(host),
            usage: usage(host),
            accepts_imports: backup::restoring::receiver::is_available(host),
            sessions: true,
            switches: true,
            checkpoints: true,
            ..Self::default()
        };
        report.machine = Some(Machine::local(host, report.status.as_ref()));
        if host.me.member.is_some() {
            let images = images(host).ok();
            for (task, image) in tasks(host).unwrap_or_default() {
                let image = images.iter().flatten().find(|it| it.id == image);
                if let Some(date) = image.and_then(|it| ages::image_date(it.created, &it.labels)) {
                    let oldest = report
                        .image_dates
                        .entry(task.service.clone())
                        .or_insert(date);
                    *oldest = date.min(*oldest);
                }
                report.tasks.push(task);
            }
            report.services = services(host, &mut report.service_ages).ok();
            if report.services.is_some() {
                report.volume_records = volume_records(host).ok();
                let engine = Engine::at(host.path(DOCKER_SOCKET));
                report.jobs = jobs::overview(&engine, Timestamp::now()).ok();
                report.rollback = Journal::read(&engine).ok().flatten().map(|it| it.scope());
            }
            report.images = images.map(references);
            report.certificates = https::certificates(&host.path(DOCKER_SOCKET), Timestamp::now())
                .unwrap_or_default();
            let path = host.path(RUN_STATUS).with_file_name(findings::FILE_NAME);
            report.volume_findings = files::read_json(&path).ok().flatten().unwrap_or_default();
            report.other_pools = other_pools(host);
            report.failover = report.services.as_ref().and_then(|_| failover(host));
        }
        if is_repository(&host.me) {
            report.backups = backup::health(&host.root);
            let restores = backup::journal::unfinished(&host.root).unwrap_or_default();
            report.restores = restores.into_iter().map(|e| e.step.target).collect();
            report.restoring = backup::journal::volumes(&host.root).unwrap_or_default();
            report.log_port = host.stored_config().ok().map(|config| config.logs.port);
            report.log_errors = logs::history::recent_errors(host).unwrap_or_default();
        }
        report
    }
}

pub fn status(host: &Host) -> Option<NodeStatus> {
    let path = host.path(RUN_STATUS);
    let status: NodeStatus = files::read_json(&path).ok()??;
    Some(status.with_age(heartbeat::age(&path)))
}

/// What hived reports of this host's mirrored volumes.
pub fn volumes(host: &Host) -> Reports {
    status(host)
        .and_then(|it| it.volumes)
        .map(|it| it.volumes)
        .unwrap_or_default()
}

pub fn other_pools(host: &Host) -> Vec<PoolReport> {
    let path = host
        .path(RUN_STATUS)
        .with_file_name(findings::POOLS_FILE_NAME);
    files::read_json(&path).ok().flatten().unwrap_or_default()
}

fn usage(host: &Host) -> Option<HostUsage> {
    let path = host.path(RUN_STATUS).with_file_name(usage::FILE_NAME);
    heartbeat::age(&path).filter(|age| *age <= usage::MAX_AGE)?;
    let measured: std::result::Result<HostUsage, String> = files::read_json(&path).ok()??;
    measured.ok()
}

/// The report of every host, or the reason why there is none, and the records that [`declared::gather`] adds.
pub struct Stage(pub Vec<(Peer, Result<Report>)>, pub declared::Volumes);

impl Stage {
    pub fn gather(host: &Host) -> Self {
        let query = |peer: &Peer| match *peer == host.me {
            true => Ok(Report::local(host)),
            false => agent::client::report(host, peer),
        };
        let reports = std::thread::scope(|scope| {
            let spawn = |peer| scope.spawn(move || (Peer::clone(peer), query(peer)));
            let threads: Vec<_> = host.peers.iter().map(spawn).collect();
            threads
                .into_iter()
                .filter_map(|thread| thread.join().ok())
                .collect()
        });
        Self(reports, BTreeMap::new())
    }

    pub fn reports(&self) -> impl Iterator<Item = (&Peer, &Report)> {
        self.0
            .iter()
            .filter_map(|(peer, report)| Some((peer, report.as_ref().ok()?)))
    }

    /// Whether every host has reported its status.
    pub fn is_complete(&self) -> bool {
        let reports = self.reports().filter(|(_, report)| report.status.is_some());
        reports.count() == self.0.len()
    }

    pub fn services(&self) -> Option<&BTreeMap<String, Replicas>> {
        self.reports()
            .filter(|(peer, _)| agent::may_control(peer))
            .find_map(|(_, report)| report.services.as_ref())
    }

    /// The rollback that is running or unfinished.
    pub fn rollback(&self) -> Option<&Scope> {
        let mut trusted = self.reports().filter(|(peer, _)| agent::may_control(peer));
        trusted.find_map(|(_, report)| report.rollback.as_ref())
    }

    /// Fails if that rollback concerns one of these volumes or services.
    pub fn require_no_rollback<'a>(
        &self,
        volumes: impl IntoIterator<Item = &'a String>,
        services: impl IntoIterator<Item = &'a String>,
    ) -> Result {
        match self.rollback() {
            Some(scope)
                if volumes.into_iter().any(|it| scope.volumes.contains(it))
                    || services.into_iter().any(|it| scope.services.contains(it)) =>
            {
                fail!("{}", scope.message)
            }
            _ => Ok(()),
        }
    }

    /// Whether a restore or a rollback of the volume is running or unfinished.
    pub fn is_restoring(&self, volume: &str) -> bool {
        let mut trusted = self.reports().filter(|(peer, _)| agent::may_control(peer));
        trusted.any(|(_, report)| report.restoring.contains(volume))
            || self
                .rollback()
                .is_some_and(|it| it.volumes.contains(volume))
    }

    /// `None` without a manager that reports it.
    pub fn service_age(&self, service: &str) -> Option<&ages::Age> {
        self.reports()
            .filter(|(peer, _)| agent::may_control(peer))
            .find_map(|(_, report)| report.service_ages.get(service))
    }

    /// Whether a volume is still being created.
    pub fn is_initializing(&self, volume: &str) -> bool {
        let trusted = self.reports().filter(|(peer, _)| agent::may_control(peer));
        let mut records = trusted.flat_map(|(_, report)| report.volume_records.iter().flatten());
        records.any(|record| record.is_initializing(volume))
    }

    /// Whether a service is being deployed for the first time.
    pub fn is_starting(&self, service: &str) -> bool {
        self.service_age(service).is_some_and(|age| age.is_starting)
    }

    /// The services with mirrored volumes, and the hosts that can run them.
    pub fn failover(&self) -> Vec<Readiness> {
        let lacks_image = |host: &str, image: &str| {
            let report = self.reports().find(|(peer, _)| short_name(peer) == host);
            let images = report.and_then(|(_, report)| report.images.as_ref());
            images.is_some_and(|local| !has_image(image, local))
        };
        let reported = self
            .reports()
            .find_map(|(_, report)| report.failover.clone());
        let mut services = reported.unwrap_or_default();
        (services.iter_mut()).for_each(|service| service.check_images(lacks_image));
        services
    }

    /// The host and container of a running task, counted from 0 in slot order.
    pub fn task(&self, service: &str, index: usize) -> Result<(&Peer, &str)> {
        let all = self
            .reports()
            .flat_map(|(peer, report)| report.tasks.iter().map(move |task| (peer, report, task)));
        let mut tasks: Vec<_> = all.filter(|(_, _, task)| task.service == service).collect();
        // A manager without quorum may still run a task that the swarm has replaced.
        tasks.sort_by_key(|(_, report, task)| (task.slot, report.services.is_none()));
        match tasks.get(index) {
            Some((peer, _, task)) => Ok((peer, &task.container)),
            None if tasks.is_empty() => fail!(
                "service {service} has no running task{}",
                self.unreachable()
            ),
            None => fail!(
                "service {service} has only {} running task(s){}",
                tasks.len(),
                self.unreachable()
            ),
        }
    }

    /// A suffix for error messages that names the hosts without a report.
    pub fn unreachable(&self) -> String {
        let errors = self
            .0
            .iter()
            .filter_map(|(_, report)| report.as_ref().err());
        errors.map(|error| format!("; {error}")).collect()
    }
}

/// Each with the ID of its image.
fn tasks(host: &Host) -> Result<Vec<(Task, String)>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Container {
        id: String,
        #[serde(default, rename = "ImageID")]
        image: String,
        labels: ages::Labels,
    }
    let task = |container: Container| {
        let labels = container.labels?;
        let slot = labels
            .get("com.docker.swarm.task.name")?
            .rsplit('.')
            .nth(1)?;
        let task = Task {
            service: labels.get("com.docker.swarm.service.name")?.clone(),
            slot: slot.parse().ok(),
            container: container.id,
        };
        Some((task, container.image))
    };
    let containers: Vec<Container> = docker_get(host, "/containers/json")?;
    Ok(containers.into_iter().filter_map(task).collect())
}

fn services(
    host: &Host,
    ages: &mut BTreeMap<String, ages::Age>,
) -> Result<BTreeMap<String, Replicas>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Service {
        #[serde(default, rename = "ID")]
        id: String,
        #[serde(default)]
        created_at: Timestamp,
        spec: Spec,
        service_status: Replicas,
        job_status: Option<IgnoredAny>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Spec {
        name: String,
        labels: ages::Labels,
    }
    let services: Vec<Service> = docker_get(host, "/services?status=true")?;
    let long_running = services
        .into_iter()
        .filter(|service| service.job_status.is_none())
        .filter(|service| {
            !service
                .spec
                .labels
                .iter()
                .any(|labels| labels.contains_key(RUNNER_LABEL))
        });
    let (mut replicas, mut ended) = (BTreeMap::new(), None::<Option<BTreeSet<String>>>);
    for service in long_running {
        let mut age = ages::Age::new(service.created_at, &service.spec.labels, Timestamp::now());
        if age.is_starting {
            let ended = ended.get_or_insert_with(|| ages::with_ended_tasks(host).ok());
            age.is_starting = ended.as_ref().is_some_and(|it| !it.contains(&service.id));
        }
        ages.insert(service.spec.name.clone(), age);
        replicas.insert(service.spec.name, service.service_status);
    }
    Ok(replicas)
}

fn volume_records(host: &Host) -> Result<Vec<declared::Spec>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Config {
        spec: declared::Spec,
    }
    let path = format!("/configs?filters=%7B%22name%22:%5B%22{CONFIG_PREFIX}%22%5D%7D");
    let configs: Vec<Config> = docker_get(host, &path)?;
    let specs = configs.into_iter().map(|config| config.spec);
    Ok(specs.filter(declared::Spec::is_record).collect())
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Image {
    id: String,
    repo_tags: Option<Vec<String>>,
    repo_digests: Option<Vec<String>>,
    #[serde(default)]
    created: i64,
    labels: ages::Labels,
}

fn images(host: &Host) -> Result<Vec<Image>> {
    docker_get(host, "/images/json")
}

fn references(images: Vec<Image>) -> Vec<String> {
    let lists = (images.into_iter())
        .flat_map(|image| [Some(vec![image.id]), image.repo_tags, image.repo_digests]);
    lists.flatten().flatten().collect()
}

fn failover(host: &Host) -> Option<Vec<Readiness>> {
    let path = host.path(RUN_STATUS).with_file_name(readiness::FILE_NAME);
    let age = path
        .metadata()
        .ok()?
        .modified()
        .ok()?
        .elapsed()
        .unwrap_or_default();
    files::read_json(&path)
        .ok()?
        .filter(|_| age < FAILOVER_MAX_AGE)
}

fn docker_get<T: DeserializeOwned>(host: &Host, path: &str) -> Result<T> {
    let response = docker_http::get(&host.path(DOCKER_SOCKET), path, DOCKER_TIMEOUT, u64::MAX)?;
    match docker_http::parse(&response) {
        Some((200, _, body)) => Ok(serde_json::from_str(body)?),
        _ => fail!("Docker refused GET {path}"),
    }
}
