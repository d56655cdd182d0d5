//! `hive deploy`, and the inventory's `keep_running_tag`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use anyhow::{Context as _, anyhow};
use bollard::models::ServiceSpec;
use hive_access::gate;
use hive_access::history::Outcome;
use hive_access::jobs::Execution;
use hive_access::lock::RENEWAL;
use hive_access::release::{self, Released, Request, Target, repository};
use hive_context::terminal;
use hive_deploy::convergence::{Goal, Phase};
use hive_deploy::desired::DesiredService;
use hive_deploy::managers::Swarm;
use hive_deploy::split_image;
use hive_docker::Engine;
use hive_snapshots::checkpoints::Update;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{ChildStderr, ChildStdin, Command};

use crate::error::{CommandError, Result};
use crate::site::phase_context::Context;
use crate::swarm::cluster::{Cluster, session};
use crate::swarm::{checkout, claim, history};
use crate::workloads::checkpoints;
use crate::workloads::deployment::account::Account;
use crate::workloads::deployment::connected::{Connected, told};
use crate::workloads::deployment::{failure, pulls, waiting};
use crate::workloads::jobs::follow;
use crate::workloads::stack::{self, declared};
use crate::{output, remote, ssh_files};

const CONNECT_TIMEOUT: u64 = 20;

/// Changes the tags, and waits up to `timeout` seconds for the tasks. A deployer's host waits for the stage lock.
pub fn deploy(
    context: &Context<'_>,
    targets: Vec<Target>,
    waiver: checkpoints::Waiver,
    timeout: u64,
    lock_timeout: u64,
) -> Result<()> {
    let work = async {
        let cluster = Cluster::connect(&context.private, context.stage).await?;
        let (link, config) = (
            cluster.manager().await,
            ssh_files::config_file(&context.private),
        );
        declared::warn_of_unreleased_one_shots(&link.docker(), &targets).await;
        if !ssh_files::is_restricted(&config) {
            let mut administrator = Administrator {
                context,
                cluster: &cluster,
                waiver,
                timeout,
            };
            return release::run(&mut administrator, &targets).await;
        }
        let request = Request {
            targets,
            commit: checkout::commit(&context.folder.root),
            lock_timeout,
            no_snapshot: waiver.no_snapshot,
        };
        through_gate(context, &cluster, link.host(), &request, timeout).await
    };
    session::run_part(work, || {
        "interrupted; a job or an update that has started continues, and the same command waits for it"
            .into()
    })
}

struct Administrator<'a> {
    context: &'a Context<'a>,
    cluster: &'a Cluster,
    waiver: checkpoints::Waiver,
    timeout: u64,
}

impl release::Operator for Administrator<'_> {
    type Error = CommandError;

    async fn engine(&self) -> Engine {
        Engine::at(self.cluster.manager().await.socket().to_owned())
    }

    /// A refused login is left to the tasks, since a service may have one that the site does not know.
    async fn pull(&mut self, changes: &[Released]) -> Result<()> {
        let connected =
            Connected::to_all(self.cluster, "it pulls the images when a task starts").await;
        let logins = stack::deploy::logins(self.context).unwrap_or_default();
        let images = changes.iter().map(|it| it.image.clone()).collect();
        let mut pulled = pulls::attempt(self.context, &connected, images, &logins).await?;
        pulled.retain(|pull| !pulls::is_unauthorized(pull));
        pulls::judge(&pulled)
    }

    async fn snapshot(&mut self, updates: Vec<Update>) -> Result<()> {
        checkpoints::before(self.context, self.cluster, updates, self.waiver).await
    }

    async fn run_job(&mut self, job: Execution) -> Result<()> {
        follow::pre_deploy(self.context.global, self.cluster, job).await
    }

    fn require_lock(&mut self) -> Result<()> {
        claim::before_change(self.context.global)
    }

    fn note(&mut self, change: String) {
        history::note(self.context.global, change);
    }

    async fn wait(&mut self, done: &[Released]) -> Result<()> {
        wait(self.context, self.cluster, done, self.timeout).await
    }

    async fn record(&mut self, services: Vec<String>, result: Result<()>) -> Result<()> {
        checkpoints::settle(self.cluster, services.clone(), services, result).await
    }
}

/// A deployer's release, which `host` carries out.
async fn through_gate(
    context: &Context<'_>,
    cluster: &Cluster,
    host: &str,
    request: &Request,
    timeout: u64,
) -> Result<()> {
    let config = ssh_files::config_file(&context.private);
    let ssh = remote::on_host(&config, host, CONNECT_TIMEOUT, &[gate::RELEASE]);
    let child = Command::from(remote::kept(&ssh)).spawn();
    let mut child = child.map_err(|error| ssh.start_error(error))?;
    let mut stdin = child.stdin.take().context("ssh has no input")?;
    let stdout = child.stdout.take().context("ssh has no output")?;
    let messages = tokio::spawn(show(child.stderr.take().context("ssh has no output")?));
    send(&mut stdin, request).await?;
    let release = async {
        let Some(line) = BufReader::new(stdout).lines().next_line().await? else {
            return Ok(None);
        };
        let done: Vec<Released> = serde_json::from_str(&line)?;
        Result::<_>::Ok(Some(wait(context, cluster, &done, timeout).await))
    };
    let result = tokio::select! {
        biased;
        never = heartbeat(&mut stdin) => match never {},
        result = release => result?,
    };
    let outcome = match result {
        Some(Ok(())) => Outcome::Succeeded,
        _ => Outcome::Failed,
    };
    let is_sent = send(&mut stdin, &outcome).await.is_ok();
    let is_recorded = child.wait().await?.success() && is_sent;
    messages.await??;
    let result = result.with_context(|| format!("{host} did not complete the release"))?;
    if !is_recorded {
        output::warn("this release may be missing from `hive history`");
    }
    result
}

/// Keeps the host from releasing the stage lock.
async fn heartbeat(stdin: &mut ChildStdin) -> std::convert::Infallible {
    loop {
        // The release reports a lost connection.
        drop(stdin.write_all(gate::HEARTBEAT).await);
        tokio::time::sleep(RENEWAL).await;
    }
}

/// Prints the host's messages, which include the output of jobs.
async fn show(stderr: ChildStderr) -> io::Result<()> {
    let (mut stderr, mut line) = (BufReader::new(stderr), Vec::new());
    while stderr.read_until(b'\n', &mut line).await? > 0 {
        terminal::write(io::stderr(), &std::mem::take(&mut line))?;
    }
    Ok(())
}

async fn send(stdin: &mut ChildStdin, message: &impl serde::Serialize) -> Result<()> {
    let line = serde_json::to_string(message)? + "\n";
    Ok(stdin.write_all(line.as_bytes()).await?)
}

async fn wait(
    context: &Context<'_>,
    cluster: &Cluster,
    done: &[Released],
    timeout: u64,
) -> Result<()> {
    let mut goals = Vec::new();
    for Released {
        service,
        image,
        changed,
        ..
    } in done
    {
        let verb = if *changed {
            "is updated to"
        } else {
            "already has"
        };
        output::say(&format!("  service {service} {verb} {image}"));
        if !context.stage.keep_running_tag.contains(service) {
            output::warn(&format!(
                "the next deployment of {service} from its definition restores the tag there, unless `keep_running_tag` lists it; `hive apply` asks first"
            ));
        }
        // The rollback of an earlier update is no failure of this one.
        goals.push((
            service.clone(),
            if *changed {
                Goal::Rollout
            } else {
                Goal::Return
            },
        ));
    }
    let mut swarm = Connected::to_swarm(cluster).await.swarm;
    let states = waiting::wait(
        &mut swarm,
        &goals,
        &BTreeSet::new(),
        timeout,
        &Account::default(),
    )
    .await?;
    failure::print(cluster, &states).await;
    let mut failed = Vec::from_iter(
        states
            .iter()
            .filter(|state| state.phase != Phase::Converged)
            .map(|state| state.name.as_str()),
    );
    let running = running_images(&mut swarm).await?;
    for Released { service, image, .. } in done {
        let has_image = running
            .get(service)
            .is_some_and(|running| split_image(running).0 == split_image(image).0);
        if !has_image && !failed.contains(&service.as_str()) {
            failed.push(service);
        }
    }
    match failed.first() {
        None => Ok(()),
        Some(name) => Err(CommandError::from(anyhow!("the release of {} failed", failed.join(", ")))
            .hint(format!("see `hive ps {name}` and `hive logs {name}`; unless it was rolled back, deploy the previous tag"))),
    }
}

/// Each service's image.
pub(crate) async fn running_images(
    swarm: &mut Swarm<&Cluster>,
) -> Result<BTreeMap<String, String>> {
    let list = |docker: bollard::Docker| async move { docker.list_services(None).await };
    let services = swarm
        .ask("listing services", list)
        .await
        .map_err(told)?
        .into_iter();
    let image = |spec: ServiceSpec| Some((spec.name?, spec.task_template?.container_spec?.image?));
    Ok(services
        .filter_map(|service| image(service.spec?))
        .collect())
}

/// Gives the services in `keep_running_tag` the tag that they run, as long as their image has the same name.
pub(crate) async fn keep_tags(
    context: &Context<'_>,
    swarm: &mut Swarm<&Cluster>,
    services: &mut [DesiredService],
) -> Result<()> {
    let kept = &context.stage.keep_running_tag;
    let recovered = crate::repository::kit::releases::Recovered::load(&context.private)?;
    if kept.is_empty() && recovered.is_empty() {
        return Ok(());
    }
    let running = running_images(swarm).await?;
    recovered.apply(&running, services);
    let name = |image: &str| repository(&split_image(image).0).to_owned();
    for service in services
        .iter_mut()
        .filter(|service| kept.contains(&service.name))
    {
        let image = running
            .get(&service.name)
            .filter(|image| name(image) == name(service.image()));
        let task = service.spec.task_template.as_mut();
        if let Some((container, image)) = task
            .and_then(|task| task.container_spec.as_mut())
            .zip(image)
        {
            container.image = Some(image.clone());
        }
    }
    Ok(())
}

/// Refuses a name in `keep_running_tag` that is not among the inventory's services, since it would protect nothing.
pub(crate) fn check_kept(context: &Context<'_>, services: &[DesiredService]) -> Result<()> {
    let mut kept = context.stage.keep_running_tag.iter();
    match kept.find(|name| services.iter().all(|service| service.name != **name)) {
        None => Ok(()),
        Some(name) => {
            let error = anyhow!(
                "`keep_running_tag` lists `{name}`, which is not a service of stage {}",
                context.stage.name
            );
            Err(CommandError::from(error)
                .hint("correct or remove the name; it does not apply to stacks"))
        }
    }
}
