//! The running tasks of the proxy and the issuer. New tasks get their configuration from the service's label.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use bollard::models::{Node, Task, TaskSpec, TaskState};
use bollard::query_parameters::ListTasksOptions;
use hive_deploy::plan::{Action, Plan};
use hive_repository::https::{self, Certificate, Problem};
use hive_site::service::https::{ISSUER, PROGRAM, SERVICE, certificate_names};

use super::container::Container;
use super::{action, caddyfile_of};
use crate::error::{CommandError, Result};
use crate::output;
use crate::workloads::deployment::connected::{Connected, told};

/// How long a deployment waits for certificates after the issuer has started to request them.
const CERTIFICATE_WAIT: Duration = Duration::from_secs(60);
/// By then the proxies no longer report the errors of an earlier attempt.
const PROPAGATION: Duration = Duration::from_secs(8);
const POLL: Duration = Duration::from_secs(1);

/// The running tasks of one service.
#[derive(Default)]
struct Tasks {
    /// From the service's label.
    caddyfile: String,
    containers: Vec<Container>,
    /// The hosts of further running tasks.
    unreachable: Vec<String>,
    /// The nodes on whose ports no task of the service listens, if it publishes any.
    without_task: Vec<String>,
}

impl Tasks {
    /// Finds none unless `plan` keeps the service.
    async fn find(connected: &mut Connected<'_>, plan: &Plan, name: &'static str) -> Result<Self> {
        let mut found = Self::default();
        if matches!(
            action(plan, name),
            None | Some(Action::Remove { .. } | Action::Blocked { .. })
        ) {
            return Ok(found);
        }
        let filters = [("service", name), ("desired-state", "running")];
        let filters =
            HashMap::from(filters.map(|(key, value)| (key.to_owned(), vec![value.to_owned()])));
        let options = &ListTasksOptions {
            filters: Some(filters),
        };
        let read = connected
            .swarm
            .ask("reading the proxy", |docker| async move {
                tokio::try_join!(
                    docker.inspect_service(name, None),
                    docker.list_tasks(Some(options.clone())),
                    docker.list_nodes(None)
                )
            });
        let (service, tasks, nodes) = read.await.map_err(told)?;
        let spec = service.spec.unwrap_or_default();
        let Some(caddyfile) = caddyfile_of(&spec) else {
            return Ok(found);
        };
        found.caddyfile = caddyfile.into();
        let is_running = |task: &Task| {
            (task.status.as_ref()).is_some_and(|status| status.state == Some(TaskState::RUNNING))
        };
        let mut ports = spec
            .endpoint_spec
            .iter()
            .flat_map(|it| it.ports.iter().flatten());
        if ports.next().is_some() {
            let has_task = |node: &&Node| {
                tasks
                    .iter()
                    .any(|it| it.node_id == node.id && is_running(it))
            };
            let others = nodes.iter().filter(|node| !has_task(node));
            let names = others.filter_map(|node| node.description.as_ref()?.hostname.clone());
            found.without_task = names.collect();
            found.without_task.sort();
        }
        let files = |task: &Option<TaskSpec>| {
            let container = task.as_ref()?.container_spec.as_ref()?;
            let mut words = container.command.iter().chain(&container.args).flatten();
            (words.next()? == PROGRAM).then(|| (container.image.clone(), container.configs.clone()))
        };
        // A task with other files may not understand the configuration. It is about to be replaced, or was rolled back
        // together with its label.
        let wanted = files(&spec.task_template);
        let current = tasks
            .into_iter()
            .filter(|task| wanted.is_some() && files(&task.spec) == wanted);
        let running = current.filter_map(|task| {
            let status = task
                .status
                .filter(|status| status.state == Some(TaskState::RUNNING))?;
            let node = nodes.iter().find(|node| node.id == task.node_id)?;
            Some((
                node.description.as_ref()?.hostname.clone()?,
                status.container_status?.container_id?,
            ))
        });
        for (host, id) in running {
            match connected.engines.get(&host).cloned() {
                Some(docker) => found.containers.push(Container {
                    service: name,
                    host,
                    id,
                    docker,
                }),
                None => found.unreachable.push(host),
            }
        }
        Ok(found)
    }

    /// The containers that have another configuration.
    async fn outdated(&self) -> Result<Vec<&Container>> {
        let mut outdated = Vec::new();
        for container in &self.containers {
            if !container
                .program("compare", &self.caddyfile)
                .await?
                .is_success
            {
                outdated.push(container);
            }
        }
        Ok(outdated)
    }

    /// Returns whether any task lacked the configuration.
    async fn load(&self) -> Result<bool> {
        let outdated = self.outdated().await?;
        for container @ Container { service, host, .. } in &outdated {
            let outcome = container.program("load", &self.caddyfile).await?;
            if !outcome.is_success {
                let error = anyhow!(outcome.output).context(format!(
                    "{service} on {host} did not load its configuration"
                ));
                return Err(CommandError::from(error).hint(format!(
                    "it keeps the previous one; see `hive logs {service}`"
                )));
            }
        }
        Ok(!outdated.is_empty())
    }
}

/// The proxy and the issuer as they run.
pub(crate) struct Proxy {
    proxy: Tasks,
    issuer: Tasks,
}

/// What a deployment would do although the services' specifications are current.
#[derive(Default)]
pub(crate) struct Pending {
    /// Descriptions by service.
    pub changes: BTreeMap<&'static str, Vec<String>>,
    pub warnings: Vec<String>,
}

impl Proxy {
    pub async fn find(connected: &mut Connected<'_>, plan: &Plan) -> Result<Self> {
        Ok(Self {
            proxy: Tasks::find(connected, plan, SERVICE).await?,
            issuer: Tasks::find(connected, plan, ISSUER).await?,
        })
    }

    pub async fn compare(&self) -> Result<Pending> {
        let mut pending = Pending::default();
        for tasks in [&self.proxy, &self.issuer] {
            for Container { service, host, .. } in tasks.outdated().await? {
                let details = pending.changes.entry(service).or_default();
                details.push(format!("its task on {host} has outdated routes"));
            }
        }
        let problems = self.problems().await?;
        for certificate in problems.iter().filter(|it| it.wait.is_none()) {
            if !self.issuer.containers.is_empty() {
                let details = pending.changes.entry(ISSUER).or_default();
                details.push(format!(
                    "requests the certificate of {} again",
                    certificate.name
                ));
            }
        }
        pending.warnings = self.warnings(&problems);
        Ok(pending)
    }

    fn warnings(&self, problems: &[Certificate]) -> Vec<String> {
        let mut lines = Vec::from_iter(problems.iter().map(Certificate::to_string));
        let nodes = self.proxy.without_task.join(", ");
        if !nodes.is_empty() && problems.iter().any(|it| it.error.is_some()) {
            lines.push(format!(
                "{SERVICE} does not run on {nodes}; the CA tries only one address of a name, so remove such nodes from DNS until they return"
            ));
        }
        lines
    }

    /// Loads the configuration in every task that lacks it, and warns about certificates.
    pub async fn load(connected: &mut Connected<'_>, plan: &Plan, waits: bool) -> Result<()> {
        let proxy = Tasks::find(connected, plan, SERVICE).await?;
        proxy.load().await?;
        // The proxies may have waited for Swarm to replace the issuer.
        let issuer = Tasks::find(connected, plan, ISSUER).await?;
        Self { proxy, issuer }.load_issuer(waits).await
    }

    async fn load_issuer(&self, waits: bool) -> Result<()> {
        let has_restarted = self.issuer.load().await?;
        let problems = match self.issuer.containers.first() {
            Some(issuer) if waits => self.await_certificates(issuer, has_restarted).await?,
            _ => self.problems().await?,
        };
        for warning in self.warnings(&problems) {
            output::warn(&warning);
        }
        match self
            .proxy
            .unreachable
            .iter()
            .chain(&self.issuer.unreachable)
            .next()
        {
            None => Ok(()),
            Some(host) => Err(CommandError::from(anyhow!(
                "{SERVICE} on {host} may have outdated routes, because that host is unreachable"
            ))
            .hint("run the command again once it responds, or once Swarm has replaced its task")),
        }
    }

    /// Returns the problems that remain. After a failure Caddy pauses for up to hours, so the issuer is restarted once,
    /// unless it has a reason to wait with every name.
    async fn await_certificates(
        &self,
        issuer: &Container,
        mut has_restarted: bool,
    ) -> Result<Vec<Certificate>> {
        let mut start = Instant::now();
        loop {
            let problems = self.problems().await?;
            let has_failed = |certificate: &&Certificate| certificate.error.is_some();
            let is_stalled = |certificate: &Certificate| {
                has_failed(&certificate) || certificate.problem != Some(Problem::Missing)
            };
            let open = Vec::from_iter(problems.iter().filter(|it| it.wait.is_none()));
            let is_final =
                has_restarted && start.elapsed() > PROPAGATION && open.iter().all(has_failed);
            if open.is_empty() || is_final || start.elapsed() > CERTIFICATE_WAIT {
                return Ok(problems);
            }
            if !has_restarted && open.into_iter().any(is_stalled) {
                issuer.program("retry", "").await?;
                has_restarted = true;
                start = Instant::now();
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// The certificates that have a problem on any node, or in the issuer: the proxies' copies may be older than its start.
    async fn problems(&self) -> Result<Vec<Certificate>> {
        let failing = |status: &str| {
            let all = https::assess(status, jiff::Timestamp::now()).into_iter();
            let failing = all.filter(|certificate| certificate.problem.is_some());
            failing.map(|certificate| (certificate.name.clone(), certificate))
        };
        let mut problems = BTreeMap::<_, Certificate>::new();
        for container in &self.proxy.containers {
            problems.extend(failing(&container.program("status", "").await?.output));
        }
        for issuer in &self.issuer.containers {
            // What only a proxy still reports is about to be copied.
            for certificate in problems.values_mut() {
                (certificate.error, certificate.wait) = (None, None);
            }
            let names = certificate_names(&self.proxy.caddyfile);
            let domains = String::from_iter(names.map(|name| format!("domain {name}\n")));
            problems.extend(failing(
                &(domains + &issuer.program("status", "").await?.output),
            ));
        }
        Ok(problems.into_values().collect())
    }
}
