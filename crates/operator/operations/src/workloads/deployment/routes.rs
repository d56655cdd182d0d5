//! Passes the HTTPS proxy's configuration to its running tasks. New tasks get it from the service's label.

use std::collections::HashMap;
use std::time::Duration;

use anyhow::anyhow;
use bollard::Docker;
use bollard::exec::StartExecResults;
use bollard::models::{ExecConfig, ServiceSpec, TaskState};
use bollard::query_parameters::ListTasksOptions;
use futures_util::TryStreamExt as _;
use hive_deploy::desired::Desired;
use hive_deploy::plan::{Action, Kind, Plan};
use hive_site::redact;
use hive_site::service::https::{CADDYFILE_LABEL, CADDYFILE_VARIABLE, SCRIPT, SERVICE};

use super::connected::{Connected, told};
use crate::error::{CommandError, Result};
use crate::output;

const TIMEOUT: Duration = Duration::from_secs(300);
/// In seconds.
const CERTIFICATE_WAIT: &str = "30";

fn caddyfile(spec: &ServiceSpec) -> Option<&str> {
    spec.labels
        .as_ref()?
        .get(CADDYFILE_LABEL)
        .map(String::as_str)
}

/// A running container of the proxy.
struct Container {
    host: String,
    id: String,
    docker: Docker,
}

/// The result of a subcommand of the proxy's script.
struct Outcome {
    is_success: bool,
    output: String,
}

impl Container {
    async fn run(&self, arguments: &[&str], caddyfile: &str) -> Result<Outcome> {
        let config = ExecConfig {
            cmd: Some(
                ["bash", SCRIPT]
                    .iter()
                    .chain(arguments)
                    .map(|word| (*word).to_owned())
                    .collect(),
            ),
            env: Some(vec![format!("{CADDYFILE_VARIABLE}={caddyfile}")]),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            ..ExecConfig::default()
        };
        let work = async {
            let (exec, mut text) = (
                self.docker.create_exec(&self.id, config).await?.id,
                String::new(),
            );
            if let StartExecResults::Attached { output, .. } =
                self.docker.start_exec(&exec, None).await?
            {
                text = output
                    .map_ok(|chunk| chunk.to_string())
                    .try_collect()
                    .await?;
            }
            let is_success = self.docker.inspect_exec(&exec).await?.exit_code == Some(0);
            anyhow::Ok(Outcome {
                is_success,
                output: redact::values(text.trim()),
            })
        };
        let result = tokio::time::timeout(TIMEOUT, work)
            .await
            .unwrap_or_else(|elapsed| Err(elapsed.into()));
        Ok(result.map_err(|error| {
            error.context(format!("running a command in {SERVICE} on {}", self.host))
        })?)
    }

    /// A warning for each domain that has no certificate after `seconds`.
    async fn missing_certificates(&self, seconds: &str) -> Result<Vec<String>> {
        let pending = self.run(&["pending", seconds], "").await?.output;
        let warning = |domain| {
            format!(
                "{domain} has no certificate yet; its ports 80 and 443 must reach the proxy. See `hive logs {SERVICE}`"
            )
        };
        Ok(pending.lines().map(warning).collect())
    }
}

/// The proxy as it runs.
#[derive(Default)]
pub(crate) struct Proxy {
    /// From the service's label.
    caddyfile: String,
    containers: Vec<Container>,
    /// The hosts of further running tasks.
    unreachable: Vec<String>,
}

impl Proxy {
    /// Has no containers unless `plan` keeps the built-in proxy.
    pub async fn find(connected: &mut Connected<'_>, plan: &Plan) -> Result<Self> {
        let mut proxy = Self::default();
        if matches!(action(plan), None | Some(Action::Remove { .. })) {
            return Ok(proxy);
        }
        let filters = HashMap::from(
            [("service", SERVICE), ("desired-state", "running")]
                .map(|(key, value)| (key.to_owned(), vec![value.to_owned()])),
        );
        let options = &ListTasksOptions {
            filters: Some(filters),
        };
        let read = connected
            .swarm
            .ask("reading the proxy", |docker| async move {
                tokio::try_join!(
                    docker.inspect_service(SERVICE, None),
                    docker.list_tasks(Some(options.clone())),
                    docker.list_nodes(None)
                )
            });
        let (service, tasks, nodes) = read.await.map_err(told)?;
        match service.spec.as_ref().and_then(caddyfile) {
            Some(text) => proxy.caddyfile = text.into(),
            None => return Ok(proxy),
        }
        let running = tasks.into_iter().filter_map(|task| {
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
                Some(docker) => proxy.containers.push(Container { host, id, docker }),
                None => proxy.unreachable.push(host),
            }
        }
        Ok(proxy)
    }

    /// The hosts whose task has another configuration, and warnings about certificates.
    pub async fn compare(&self) -> Result<(Vec<&str>, Vec<String>)> {
        let (mut outdated, mut warnings) = (Vec::new(), Vec::new());
        for container in &self.containers {
            if !container
                .run(&["compare"], &self.caddyfile)
                .await?
                .is_success
            {
                outdated.push(container.host.as_str());
            }
            warnings.extend(container.missing_certificates("0").await?);
        }
        Ok((outdated, warnings))
    }

    /// Loads the configuration in every task that lacks it, and warns about missing certificates.
    pub async fn load(&self, waits: bool) -> Result<()> {
        for container in &self.containers {
            let Outcome { is_success, output } = container.run(&["load"], &self.caddyfile).await?;
            if !is_success {
                let error = anyhow!(output).context(format!(
                    "{SERVICE} on {} did not load its configuration",
                    container.host
                ));
                return Err(CommandError::from(error).hint(format!(
                    "see `hive logs {SERVICE}`; a new task would not start either"
                )));
            }
            for warning in container
                .missing_certificates(if waits { CERTIFICATE_WAIT } else { "0" })
                .await?
            {
                output::warn(&warning);
            }
        }
        match self.unreachable.first() {
            None => Ok(()),
            Some(host) => Err(CommandError::from(anyhow!(
                "{SERVICE} on {host} may have outdated routes, because that host is unreachable"
            ))
            .hint("run the command again once it responds, or once Swarm has replaced its task")),
        }
    }
}

/// What a plan does with the proxy.
pub(crate) fn action(plan: &Plan) -> Option<&Action> {
    let step = plan
        .steps
        .iter()
        .find(|step| step.kind == Kind::Service && step.name == SERVICE);
    step.map(|step| &step.action)
}

/// Refuses a configuration that Caddy rejects, before it becomes the one with which a failover would start.
pub(crate) async fn validate(
    connected: &mut Connected<'_>,
    plan: &Plan,
    desired: &Desired,
) -> Result<()> {
    let wanted = desired
        .services
        .iter()
        .find(|service| service.name == SERVICE);
    let (Some(Action::Update { changes, .. }), Some(wanted)) = (
        action(plan),
        wanted.and_then(|service| caddyfile(&service.spec)),
    ) else {
        return Ok(());
    };
    // The running container lacks the new files. Swarm rolls such an update back if it fails.
    let has_new_files = changes.iter().any(|change| {
        ["image", "secrets", "configs"]
            .iter()
            .any(|path| change.path.starts_with(path))
    });
    if !has_new_files
        && let Some(container) = Proxy::find(connected, plan).await?.containers.first()
        && let Outcome {
            is_success: false,
            output,
        } = container.run(&["validate"], wanted).await?
    {
        let error = anyhow!(output).context("Caddy rejects the new routes; no service was changed");
        return Err(CommandError::from(error)
            .hint("check `caddy` of the services, and `options` and `sites` of `hive_https`"));
    }
    Ok(())
}
