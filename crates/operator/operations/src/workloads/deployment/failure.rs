//! Explains why services did not start: the health check and its output, the last log lines, and what runs now.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use anyhow::anyhow;
use bollard::models::{
    ContainerInspectResponse, Service, ServiceUpdateStatusStateEnum as Update, Task, TaskState,
};
use bollard::query_parameters::{ListTasksOptionsBuilder, LogsOptionsBuilder};
use futures_util::TryStreamExt as _;
use futures_util::future::join_all;
use hive_deploy::convergence::{Phase, ServiceState};
use hive_deploy::split_image;
use hive_site::redact;

use super::waiting::{self, NotStarted};
use crate::error::{CommandError, Result};
use crate::output;
use crate::swarm::cluster::Cluster;
use crate::swarm::cluster::tasks::{self, Running};
use crate::workloads::stack::declared;

const LOG_LINES: usize = 10;
const MAX_LINE: usize = 300;
/// For each request. What cannot be read in time is left out.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Docker's default number of failed checks after which a container is unhealthy.
const DEFAULT_RETRIES: i64 = 3;
const KILLED: i64 = 137;
/// Parts of the names of variables whose values are masked.
const SECRET_NAMES: [&str; 4] = ["KEY", "PASS", "SECRET", "TOKEN"];

/// Like [`waiting::judge`], with what the swarm and the hosts know about each failure.
pub async fn judge(cluster: &Cluster, states: &[ServiceState]) -> Result<()> {
    let failures = Failures::of(cluster, states).await;
    match failures.names.is_empty() {
        true => Ok(()),
        false => Err(failures.into_error(states.len())),
    }
}

/// Prints the explanations, for a command that has an error of its own.
pub(crate) async fn print(cluster: &Cluster, states: &[ServiceState]) {
    let failures = Failures::of(cluster, states).await;
    failures.lines.iter().for_each(|line| output::say(line));
}

/// The services that do not run as defined.
#[derive(Default)]
pub(crate) struct Failures {
    names: Vec<String>,
    lines: Vec<String>,
    hints: Vec<String>,
}

impl Failures {
    pub async fn of(cluster: &Cluster, states: &[ServiceState]) -> Self {
        let failed = Vec::from_iter(
            states
                .iter()
                .filter(|state| state.phase != Phase::Converged),
        );
        let mut all = Self::default();
        if failed.is_empty() {
            return all;
        }
        let link = cluster.manager().await;
        let filters = HashMap::from([("_up-to-date", vec!["true"])]);
        let options = ListTasksOptionsBuilder::new().filters(&filters).build();
        let swarm = within(Running::read(&link)).await;
        let up_to_date = within(link.docker().list_tasks(Some(options))).await;
        let (swarm, up_to_date) = swarm.zip(up_to_date).unwrap_or_default();
        let reports = failed
            .iter()
            .map(|state| explain(cluster, &swarm, &up_to_date, state));
        for (state, (lines, hints)) in failed.iter().zip(join_all(reports).await) {
            all.add(&state.name, waiting::words(state));
            all.lines
                .extend(lines.iter().map(|line| format!("  {line}")));
            all.hints.extend(hints);
        }
        all
    }

    pub fn add(&mut self, service: &str, line: String) {
        self.names.push(service.to_owned());
        self.lines.push(line);
    }

    pub fn hint(&mut self, hint: String) {
        if !self.hints.contains(&hint) {
            self.hints.push(hint);
        }
    }

    /// `awaited` counts these services and those that run.
    pub fn into_error(self, awaited: usize) -> CommandError {
        let error = anyhow!(self.lines.join("\n")).context(NotStarted::new(self.names, awaited));
        self.hints
            .into_iter()
            .fold(error.into(), CommandError::hint)
    }
}

async fn within<T, E>(request: impl Future<Output = Result<T, E>>) -> Option<T> {
    tokio::time::timeout(TIMEOUT, request).await.ok()?.ok()
}

/// The lines and the hints for one service. `up_to_date` has the tasks of the present definitions.
async fn explain(
    cluster: &Cluster,
    swarm: &Running,
    up_to_date: &[Task],
    state: &ServiceState,
) -> (Vec<String>, Vec<String>) {
    let name = &state.name;
    let mut hints = vec![format!("see `hive ps {name}` and `hive logs {name}`")];
    let Ok(service) = swarm.service(name) else {
        return (Vec::new(), hints);
    };
    let is_current = |task: &Task| up_to_date.iter().any(|other| other.id == task.id);
    let update = service
        .update_status
        .as_ref()
        .and_then(|status| status.state);
    let is_rolled_back = matches!(
        update,
        Some(Update::ROLLBACK_STARTED | Update::ROLLBACK_PAUSED | Update::ROLLBACK_COMPLETED)
    );
    let is_slow =
        state.phase == Phase::Late && state.error.is_none() && waiting::awaits_health_check(state);
    let is_culprit = |task: &&Task| match tasks::state(task) {
        TaskState::FAILED | TaskState::COMPLETE => !is_slow,
        TaskState::STARTING => is_slow,
        _ => false,
    };
    let newest = |current: bool| {
        let own = swarm.of_service(service).filter(is_culprit);
        own.filter(|task| is_current(task) == current)
            .max_by_key(|task| &task.created_at)
    };
    // After a rollback, the update's task is of another definition, and the restored one may have failed since.
    let undone = newest(false).filter(|_| is_rolled_back);
    let last =
        newest(true).filter(|task| undone.is_none_or(|undone| task.created_at > undone.created_at));
    let (mut lines, mut was_stopped) = (Vec::new(), false);
    for (task, which) in [
        (undone, "the new definition"),
        (
            last,
            if is_rolled_back {
                "the restored definition"
            } else {
                ""
            },
        ),
    ] {
        let Some(task) = task else { continue };
        let Some((container, log)) = inspect(cluster, swarm, task).await else {
            continue;
        };
        let check = Check::of(&container);
        was_stopped |= check.as_ref().is_some_and(|check| check.is_fatal);
        let subject = if which.is_empty() {
            "the task".to_owned()
        } else {
            format!("the task of {which}")
        };
        let secrets = secrets(&container);
        if let Some(check) = check {
            lines.push(check.describe(&subject));
            lines.extend(quote(&check.output, &secrets));
        }
        if !log.trim().is_empty() {
            lines.push(format!("last log lines of {subject}:"));
            lines.extend(quote(&log, &secrets));
        }
    }
    lines.push(running_now(swarm, service, is_current, is_rolled_back));

    let is_of_stack = service.spec.as_ref().and_then(declared::stack_of).is_some();
    if is_slow {
        hints.push(format!("{name} was not stopped and may be migrating its data; repeat the command to keep waiting, or raise `--timeout`"));
    } else if was_stopped {
        hints.push(format!(
            "if {name} needs longer to start, raise `start_period` in its `healthcheck`"
        ));
    } else if is_of_stack && last.is_some_and(|task| tasks::state(task) == TaskState::COMPLETE) {
        hints.push(format!(
            "if {name} is meant to run once, list it in `one_shot` of its stack"
        ));
    }
    if !is_slow && !is_rolled_back && update.is_some() {
        hints.push(match is_of_stack {
            true => format!("the new version may have changed its data; if not, or after you restore a backup, `hive rollback {name}` restores the previous definition"),
            false => format!("`hive rollback {name}` restores the previous definition"),
        });
    }
    (lines, hints)
}

fn running_now(
    swarm: &Running,
    service: &Service,
    is_current: impl Fn(&Task) -> bool,
    is_rolled_back: bool,
) -> String {
    let running = swarm
        .of_service(service)
        .filter(|task| tasks::is_current(task) && tasks::state(task) == TaskState::RUNNING);
    let describe = |task: &Task| {
        let image = task
            .spec
            .as_ref()
            .and_then(|spec| spec.container_spec.as_ref()?.image.as_deref());
        let which = if is_current(task) == is_rolled_back {
            "previous"
        } else {
            "new"
        };
        format!(
            "{} with the {which} definition ({})",
            swarm.task_name(task),
            split_image(image.unwrap_or_default()).0
        )
    };
    let running = Vec::from_iter(BTreeSet::from_iter(running.map(describe)));
    let running = if running.is_empty() {
        "no task".to_owned()
    } else {
        running.join(", ")
    };
    match is_rolled_back {
        true => format!("Swarm rolled the service back; running now: {running}"),
        false => format!("running now: {running}"),
    }
}

/// The task's container and the end of its log. Only administrators may read them.
async fn inspect(
    cluster: &Cluster,
    swarm: &Running,
    task: &Task,
) -> Option<(ContainerInspectResponse, String)> {
    let id = task
        .status
        .as_ref()?
        .container_status
        .as_ref()?
        .container_id
        .as_ref()?;
    let link = within(cluster.host(swarm.host(task)?)).await?;
    let docker = link.docker();
    let container = within(docker.inspect_container(id, None)).await?;
    let options = LogsOptionsBuilder::new()
        .stdout(true)
        .stderr(true)
        .tail(&LOG_LINES.to_string());
    let log = docker
        .logs(id, Some(options.build()))
        .map_ok(|line| line.to_string());
    Some((
        container,
        within(log.try_collect()).await.unwrap_or_default(),
    ))
}

/// A health check whose last run failed.
struct Check {
    /// The arguments may have a password.
    program: String,
    status: i64,
    output: String,
    failures: i64,
    /// Whether Swarm stops a container for that many failures.
    is_fatal: bool,
}

impl Check {
    fn of(container: &ContainerInspectResponse) -> Option<Self> {
        let config = container.config.as_ref()?.healthcheck.as_ref()?;
        let health = container.state.as_ref()?.health.as_ref()?;
        // A run that was under way when the container exited says nothing.
        let mut runs = health.log.as_ref()?.iter();
        let last = runs.rfind(|run| run.exit_code != Some(KILLED))?;
        let mut words = config.test.as_ref()?.get(1)?.split_whitespace();
        let failures = health.failing_streak.unwrap_or_default();
        Some(Self {
            program: words
                .find(|word| !word.contains('='))
                .unwrap_or_default()
                .to_owned(),
            status: last.exit_code.filter(|status| *status != 0)?,
            output: last.output.clone().unwrap_or_default(),
            failures,
            is_fatal: failures
                >= config
                    .retries
                    .filter(|count| *count > 0)
                    .unwrap_or(DEFAULT_RETRIES),
        })
    }

    fn describe(&self, subject: &str) -> String {
        let Self {
            program,
            status,
            failures,
            ..
        } = self;
        let end = if self.output.trim().is_empty() {
            " and no output"
        } else {
            ":"
        };
        match self.is_fatal {
            true => format!(
                "Swarm stopped {subject} after {failures} failures of its health check `{program}`, the last with status {status}{end}"
            ),
            false => format!(
                "the health check `{program}` of {subject} last failed with status {status}{end}"
            ),
        }
    }
}

/// The passwords in the container's environment, also those within URLs, longest first.
fn secrets(container: &ContainerInspectResponse) -> Vec<&str> {
    let variables = container
        .config
        .iter()
        .flat_map(|config| config.env.iter().flatten());
    let mut secrets = Vec::new();
    for (name, value) in variables.filter_map(|line| line.split_once('=')) {
        let is_secret = SECRET_NAMES
            .iter()
            .any(|part| name.to_uppercase().contains(part));
        let login = value
            .split_once("://")
            .and_then(|(_, rest)| rest.rsplit_once('@')?.0.split_once(':'));
        secrets.extend(
            is_secret
                .then_some(value)
                .into_iter()
                .chain(login.map(|(_, password)| password)),
        );
    }
    secrets.retain(|secret| secret.len() >= 4);
    secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
    secrets
}

/// The last lines of a container's output, indented and with its secrets masked.
fn quote(text: &str, secrets: &[&str]) -> Vec<String> {
    let text = secrets.iter().fold(redact::values(text), |text, secret| {
        text.replace(secret, redact::HIDDEN)
    });
    let lines = Vec::from_iter(text.lines().filter(|line| !line.trim().is_empty()));
    let shown = |line: &&str| {
        format!(
            "  | {}",
            String::from_iter(line.chars().filter(|c| !c.is_control()).take(MAX_LINE))
        )
    };
    lines[lines.len().saturating_sub(LOG_LINES)..]
        .iter()
        .map(shown)
        .collect()
}
