//! Finds services that run fewer replicas than they should.

use std::fmt;
use std::time::Duration;

use anyhow::Context as _;
use bollard::models::{NodeState, Service, Task, TaskSpecRestartPolicyConditionEnum, TaskState};
use hive_access::failed_releases;
use hive_docker::Engine;
use hive_inventory::jobs::is_runner;
use hive_snapshots::checkpoints::History;
use hive_snapshots::rollback::Journal;
use serde::Serialize;

use super::{HostStatus, capacity, failover, has_quorum, usage};
use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result};
use crate::ssh_files;
use crate::swarm::cluster::tasks::{Running, is_current, service_name, state};
use crate::swarm::cluster::{Link, rows};

/// A manager that has just lost quorum blocks requests for much longer.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A service that lacks replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// Its name.
    pub service: String,
    /// The number of running replicas.
    pub running: u64,
    /// The number that it should have.
    pub wanted: u64,
    /// Why a task does not run, if the swarm knows.
    pub cause: Option<String>,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "runs {} of {} replicas", self.running, self.wanted)?;
        self.cause
            .iter()
            .try_for_each(|cause| write!(f, ": {cause}"))
    }
}

/// An update that has failed, and was neither repeated nor rolled back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct FailedRelease {
    /// The service.
    pub service: String,
    /// The commands that return to a snapshot. Only an administrator can read them.
    pub rollbacks: Vec<String>,
}

impl FailedRelease {
    fn read(engine: &Engine) -> hive_docker::Result<Vec<Self>> {
        let names = match failed_releases::list(engine) {
            // A viewer on a host of 0.5.0.
            Err(hive_docker::Error::Docker(403, _)) => Vec::new(),
            names => names?,
        };
        let history = names.first().and_then(|_| History::read(engine).ok());
        let (history, now) = (
            history.unwrap_or_default(),
            jiff::Timestamp::now().as_second(),
        );
        let release = |service: String| Self {
            rollbacks: history.offers(std::slice::from_ref(&service), now),
            service,
        };
        Ok(names.into_iter().map(release).collect())
    }
}

impl fmt::Display for FailedRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "problem: the last update of service {} failed, so old code may run on migrated data; deploy a working version",
            self.service
        )?;
        (self.rollbacks.iter()).try_for_each(|line| writeln!(f, "  {line}"))
    }
}

/// The result of checking all services of the swarm.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Report {
    /// Those that lack replicas.
    pub problems: Vec<Problem>,
    /// Those whose last update has failed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_releases: Vec<FailedRelease>,
    /// The ways to end a rollback that is running or was interrupted. Only an administrator can read them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollback: Option<String>,
    /// Why the services could not be checked.
    pub error: Option<String>,
}

impl Report {
    /// Queries the first host that reports itself as a manager with quorum.
    pub fn query(context: &ContextFolder, hosts: &[HostStatus]) -> Self {
        Self::query_with_failover(context, hosts).0
    }

    /// The same, and which services cannot fail over.
    pub fn query_with_failover(
        context: &ContextFolder,
        hosts: &[HostStatus],
    ) -> (Self, failover::Report) {
        let read = match hosts.iter().find(|host| has_quorum(host)) {
            Some(manager) => {
                read(context, &manager.host, hosts).map_err(|error| error.last_cause())
            }
            None => Err("no manager with quorum is reachable".to_owned()),
        };
        match read {
            Ok(reports) => reports,
            Err(error) => {
                let failover = failover::Report {
                    error: Some(error.clone()),
                    ..failover::Report::default()
                };
                (
                    Self {
                        error: Some(error),
                        ..Self::default()
                    },
                    failover,
                )
            }
        }
    }

    /// One line per problem; empty if there is none.
    pub fn text(&self) -> String {
        let line = |problem: &Problem| {
            format!(
                "problem: service {0} {problem}; see `hive ps {0}`\n",
                problem.service
            )
        };
        let error = self
            .error
            .iter()
            .map(|error| format!("services were not checked: {error}\n"));
        let failed = self.failed_releases.iter().map(ToString::to_string);
        let rollback = self.rollback.iter().map(|it| format!("problem: {it}\n"));
        (self
            .problems
            .iter()
            .map(line)
            .chain(failed)
            .chain(rollback)
            .chain(error))
        .collect()
    }
}

/// Installs no signal handlers, so that Ctrl-C still ends `hive status --watch`.
fn read(
    context: &ContextFolder,
    manager: &str,
    hosts: &[HostStatus],
) -> Result<(Report, failover::Report)> {
    let sockets = tempfile::tempdir()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let config = ssh_files::config_file(context);
    let work = async {
        let link = Link::open(&config, manager, sockets.path().join("docker")).await?;
        let failover = failover::problems(&link, &config, sockets.path(), hosts);
        let engine = Engine::at(link.socket().to_owned());
        let failed = tokio::task::spawn_blocking(move || {
            let rollback = Journal::read(&engine)
                .ok()
                .flatten()
                .map(|it| it.scope().message);
            FailedRelease::read(&engine).map(|failed| (failed, rollback))
        });
        let (running, failover, failed) = tokio::join!(Running::read(&link), failover, failed);
        let running = running?;
        let failover = failover::Report {
            anonymous_volumes: failover::endangered(
                &link,
                &config,
                sockets.path(),
                hosts,
                &running,
            )
            .await,
            error: failover.as_ref().err().map(CommandError::last_cause),
            problems: failover.unwrap_or_default(),
            capacity: Vec::new(),
        };
        Result::<_>::Ok((running, failover, failed??))
    };
    let responding = hosts
        .iter()
        .filter(|host| hosts.len() > 1 && host.status.is_some());
    let usage = usage::of_hosts(&config, responding.map(|host| host.host.as_str()));
    let (read, usage) =
        runtime.block_on(async { tokio::join!(tokio::time::timeout(TIMEOUT, work), usage) });
    // A request that timed out must not delay the report.
    runtime.shutdown_background();
    let (running, mut failover, (failed_releases, rollback)) = read
        .ok()
        .with_context(|| format!("{manager} did not respond within {} s", TIMEOUT.as_secs()))??;
    failover.capacity = capacity::shortages(&running, &usage);
    let report = Report {
        problems: problems(&running),
        failed_releases,
        rollback,
        error: None,
    };
    Ok((report, failover))
}

/// The services that lack replicas, by name. Jobs, and tasks that completed and are not restarted, lack nothing.
pub fn problems(swarm: &Running) -> Vec<Problem> {
    let rows = rows::rows(swarm, true);
    let problem = |service: &Service| {
        let mode = service
            .spec
            .as_ref()
            .filter(|spec| !is_runner(&spec.labels))?
            .mode
            .as_ref()?;
        let current = || swarm.of_service(service).filter(|task| is_current(task));
        let wanted = match (&mode.replicated, &mode.global) {
            (Some(replicated), _) => u64::try_from(replicated.replicas.unwrap_or(1)).ok()?,
            (None, Some(_)) => current().count() as u64,
            (None, None) => return None,
        };
        let is_up = |task: &&Task| {
            let node = swarm
                .node(task)
                .and_then(|node| node.status.as_ref()?.state);
            state(task) == TaskState::RUNNING && node != Some(NodeState::DOWN)
        };
        let running = current().filter(is_up).count() as u64;
        if running + completed(swarm, service) >= wanted {
            return None;
        }
        let name = service_name(service);
        let own = || rows.iter().filter(|row| row.service == name);
        Some(Problem {
            service: name.to_owned(),
            running,
            wanted,
            cause: own()
                .find_map(|row| row.problem.clone())
                .or_else(|| own().find_map(|row| row.error.clone())),
        })
    };
    let mut problems: Vec<Problem> = swarm.services.iter().filter_map(problem).collect();
    problems.sort_by(|a, b| a.service.cmp(&b.service));
    problems
}

/// The number of slots whose newest task exited with status 0, unless the swarm restarts such tasks.
fn completed(swarm: &Running, service: &Service) -> u64 {
    use TaskSpecRestartPolicyConditionEnum::{NONE, ON_FAILURE};
    let template = service
        .spec
        .as_ref()
        .and_then(|spec| spec.task_template.as_ref());
    let condition = template.and_then(|task| task.restart_policy.as_ref()?.condition);
    if !matches!(condition, Some(NONE | ON_FAILURE)) {
        return 0;
    }
    let is_newest = |task: &&Task| {
        let mut others = swarm.of_service(service);
        !others.any(|other| other.slot == task.slot && other.created_at > task.created_at)
    };
    let newest = swarm.of_service(service).filter(is_newest);
    newest
        .filter(|task| state(task) == TaskState::COMPLETE)
        .count() as u64
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::swarm::cluster::tasks::tests::running;

    fn counts(swarm: &Running) -> Vec<String> {
        let text = |p: &Problem| format!("{} {}/{}", p.service, p.running, p.wanted);
        problems(swarm).iter().map(text).collect()
    }

    #[test]
    fn services_that_lack_replicas_are_listed_with_a_cause() {
        let mut swarm = running();
        assert_eq!(counts(&swarm), ["web 1/3", "with.dot 0/1"]);
        let report = Report {
            problems: problems(&swarm),
            ..Report::default()
        };
        let text = report.text();
        assert!(
            text.contains("problem: service with.dot runs 0 of 1 replicas: No such image"),
            "{text}"
        );

        swarm.nodes[1].status.as_mut().unwrap().state = Some(NodeState::DOWN);
        assert_eq!(counts(&swarm), ["agent 0/1", "web 0/3", "with.dot 0/1"]);
    }

    #[test]
    fn finished_work_and_zero_replicas_are_no_problem() {
        let service = |name: &str, mode, condition: &str| {
            json!({"ID": name, "Spec": {
            "Name": name, "Mode": mode, "TaskTemplate": {"RestartPolicy": {"Condition": condition}}}})
        };
        let task = |name: &str, state: &str| {
            json!({"ServiceID": name, "Slot": 1,
            "DesiredState": "shutdown", "Status": {"State": state}})
        };
        let one = || json!({"Replicated": {"Replicas": 1}});
        let swarm = Running {
            services: from_value(json!([
                service("job", json!({"ReplicatedJob": {}}), "none"),
                service("off", json!({"Replicated": {"Replicas": 0}}), "any"),
                service("once", one(), "on-failure"),
                service("failed", one(), "none"),
                service("exits", one(), "any"),
            ]))
            .unwrap(),
            tasks: from_value(json!([
                task("once", "complete"),
                task("failed", "failed"),
                task("exits", "complete"),
            ]))
            .unwrap(),
            nodes: Vec::new(),
        };
        assert_eq!(counts(&swarm), ["exits 0/1", "failed 0/1"]);
    }

    #[test]
    fn without_a_manager_the_report_says_that_nothing_was_checked() {
        let hosts = [crate::site_status::verdict::tests::silent("a")];
        let report = Report::query(&ContextFolder::at("unused".into()), &hosts);
        assert_eq!(
            report.text(),
            "services were not checked: no manager with quorum is reachable\n"
        );
    }
}
