//! Applies a plan whose services have jobs or dependencies.
//!
//! Networks, volumes, secrets and configs come first. Each `pre_deploy` job follows the services that it needs, and
//! all other services change only after the last job has succeeded, each after those that it depends on.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::anyhow;
use futures_util::future::join_all;
use hive_access::jobs::{COMMAND_PREFIX, Execution, Job, PRE_DEPLOY, runner};
use hive_deploy::actual::Actual;
use hive_deploy::apply::{self, Ended, Inputs};
use hive_deploy::managers::Swarm;
use hive_deploy::plan::{Action, Kind, Plan, Step};
use hive_inventory::jobs::is_runner;
use hive_inventory::seed::Member;
use hive_site::Stage;
use hive_site::service::model::Services;

use super::follow::{self, call};
use super::order::{self, Graph};
use crate::error::{CommandError, Result};
use crate::output;
use crate::swarm::cluster::Cluster;
use crate::workloads::deployment::account::{Account, State};
use crate::workloads::deployment::connected::Connected;
use crate::workloads::deployment::{carrying_out, waiting};

const PROBE: &str = "hived jobs supported 2>/dev/null; echo $?";
/// The exit status of a `hived` that does not know the arguments.
const UNSUPPORTED: &str = "2";
const PROBE_TIMEOUT: Duration = Duration::from_secs(20);

/// A line for each job that applying the plan would run.
pub(crate) fn notes(plan: &Plan, services: &Services) -> Result<Vec<String>> {
    let note = |stage| match stage {
        order::Stage::Job(name) => Some(format!(
            "job {PRE_DEPLOY} runs before service {name} changes"
        )),
        order::Stage::Start(_) => None,
    };
    Ok(stages(plan, services)?
        .into_iter()
        .filter_map(note)
        .collect())
}

fn stages(plan: &Plan, services: &Services) -> Result<Vec<order::Stage>> {
    let mut jobs = Graph::new();
    for step in plan
        .steps
        .iter()
        .filter(|step| step.kind == Kind::Service && is_release(&step.action))
    {
        if let Some(service) = services.services.get(&step.name) {
            jobs.extend(
                Job::read(&service.labels, PRE_DEPLOY)?.map(|job| (step.name.clone(), job.needs)),
            );
        }
    }
    let depends_on = services.services.iter().map(|(name, service)| {
        (
            name.clone(),
            service.depends_on().map(str::to_owned).collect(),
        )
    });
    Ok(order::stages(
        &plan.touched_services(),
        &depends_on.collect(),
        &jobs,
    ))
}

/// Whether the change concerns the service's containers or its `pre_deploy` command.
fn is_release(action: &Action) -> bool {
    let is_relevant = |path: &str| match path.split('.').next() {
        Some("labels") => path == format!("labels.{COMMAND_PREFIX}{PRE_DEPLOY}"),
        first => !matches!(first, Some("replicas" | "update" | "rollback")),
    };
    match action {
        Action::Create { .. } => true,
        Action::Update { changes, force } => {
            force.is_some() || changes.iter().any(|change| is_relevant(&change.path))
        }
        _ => false,
    }
}

/// Refuses to deploy a schedule that a possible leader would ignore.
pub(crate) async fn check_hosts(
    cluster: &Cluster,
    connected: &Connected<'_>,
    stage: &Stage,
    plan: &Plan,
    services: &Services,
) -> Result<()> {
    let touched = plan.touched_services();
    let mut services = touched
        .iter()
        .filter_map(|name| services.services.get(name));
    let Some(service) =
        services.find(|service| Job::names(&service.labels).any(|job| job != PRE_DEPLOY))
    else {
        return Ok(());
    };
    let managers = stage
        .hosts()
        .iter()
        .filter(|host| host.member() == Some(Member::Manager));
    let reachable = managers
        .map(|host| host.short_name())
        .filter(|host| connected.engines.contains_key(*host));
    let probes = reachable
        .map(|host| async move { (host, cluster.output(host, &[PROBE], PROBE_TIMEOUT).await) });
    for (host, status) in join_all(probes).await {
        match status {
            Ok(status) if status.trim() == UNSUPPORTED => {
                let (name, (file, line)) = (&service.name, &service.defined);
                let error = anyhow!(
                    "service {name} ({file}:{line}) has scheduled jobs, which the image of {host} cannot run"
                );
                return Err(
                    CommandError::from(error).hint("upgrade the hosts first, or remove `jobs`")
                );
            }
            Ok(_) => {}
            Err(error) => output::warn(&format!(
                "could not check whether {host} runs scheduled jobs: {error}"
            )),
        }
    }
    Ok(())
}

/// A plan, and what it was made from.
pub(crate) struct Deployment<'a> {
    pub cluster: &'a Cluster,
    pub plan: &'a Plan,
    pub services: &'a Services,
    pub actual: &'a Actual,
    pub inputs: &'a Inputs<'a>,
    pub account: &'a Account,
    /// How long to wait for a needed service, in seconds.
    pub timeout: u64,
}

impl Deployment<'_> {
    /// Applies the plan, and adds each step to `done`, which starts empty.
    pub async fn apply(&self, swarm: &mut Swarm<&Cluster>, done: &mut Vec<Ended>) -> Result<()> {
        self.prepare_runners().await?;
        let (mut rest, all) = (self.plan.clone(), carrying_out::count(self.plan));
        let stages = stages(self.plan, self.services)?;
        for (index, stage) in stages.iter().enumerate() {
            let is_needed = |step: &mut Step| {
                !matches!(step.action, Action::Remove { .. })
                    && (step.kind != Kind::Service
                        || matches!(stage, order::Stage::Start(names) if names.contains(&step.name)))
            };
            let part = Plan {
                steps: rest.steps.extract_if(.., is_needed).collect(),
                ..Plan::default()
            };
            carrying_out::carry_out_part(
                swarm,
                &part,
                (done.len(), all),
                self.inputs,
                self.account,
                done,
            )
            .await?;
            self.wait_for(swarm, &part, stages.get(index + 1)).await?;
            let has_job = |step: &&Step| {
                step.kind == Kind::Service
                    && matches!(stage, order::Stage::Job(name) if *name == step.name)
            };
            let Some(step) = self.plan.steps.iter().find(has_job) else {
                continue;
            };
            let service = &self.services.services[&step.name];
            let is_independent = service.depends_on().next().is_none()
                && Job::read(&service.labels, PRE_DEPLOY)?.is_some_and(|job| job.needs.is_empty());
            let now = Some(format!("job {PRE_DEPLOY} of {}", step.name));
            self.account.is(State::CarryingOut {
                done: done.len(),
                all,
                now,
            });
            let spec = serde_json::to_value(apply::service_spec(swarm, step).await?)?;
            if let Some(execution) = Execution::pre_deploy(spec)? {
                follow::pre_deploy(self.cluster, execution)
                    .await
                    .map_err(|error| match is_independent {
                        true => error.hint(
                            "if the job uses other services, list them in `needs` of `pre_deploy`",
                        ),
                        false => error,
                    })?;
            }
        }
        carrying_out::carry_out_part(
            swarm,
            &rest,
            (done.len(), all),
            self.inputs,
            self.account,
            done,
        )
        .await?;
        self.prune_runners().await
    }

    async fn wait_for(
        &self,
        swarm: &mut Swarm<&Cluster>,
        part: &Plan,
        next: Option<&order::Stage>,
    ) -> Result<()> {
        let (awaited, new) = (
            waiting::awaited(part, self.actual),
            waiting::new_services(part, self.actual),
        );
        // The shared account, and the error of `judge`, would both claim that the whole plan was applied.
        let states =
            waiting::wait(swarm, &awaited, &new, self.timeout, &Account::default()).await?;
        waiting::judge(&states).map_err(|error| {
            let message = match next {
                Some(order::Stage::Job(name))
                    if self.services.services[name].depends_on().next().is_none() =>
                {
                    format!(
                        "{name} was not changed, because a service in its `needs` did not start"
                    )
                }
                _ => {
                    "the deployment stopped, because a service that others depend on did not start"
                        .into()
                }
            };
            anyhow!(error.last_cause()).context(message).into()
        })
    }

    async fn prepare_runners(&self) -> Result<()> {
        for service in &self.inputs.desired.services {
            let is_deployed = self.plan.steps.iter().any(|step| {
                step.kind == Kind::Service
                    && step.name == service.name
                    && !matches!(step.action, Action::Remove { .. })
            });
            if !is_deployed || self.runners_of(&service.name).is_empty() {
                continue;
            }
            let (spec, login) = (
                serde_json::to_value(&service.spec)?,
                super::login(self.inputs.credentials, service.image())?,
            );
            for job in call(self.cluster, move |engine| {
                runner::prepare(engine, &spec, login.as_ref())
            })
            .await?
            {
                output::warn(&format!(
                    "job {job} of {} is running, and keeps the previous registry login until the next deployment",
                    service.name
                ));
            }
        }
        Ok(())
    }

    fn runners_of(&self, name: &str) -> Vec<String> {
        let service = self.services.services.get(name).into_iter();
        service
            .flat_map(|service| Job::names(&service.labels))
            .map(|job| runner::name(name, job))
            .collect()
    }

    async fn prune_runners(&self) -> Result<()> {
        if !self
            .actual
            .services
            .values()
            .any(|found| is_runner(&found.spec.labels))
        {
            return Ok(());
        }
        // An interrupted job may still be running for a service that does not exist yet.
        let defined = self
            .services
            .services
            .keys()
            .filter(|_| !self.inputs.request.remove);
        let kept = BTreeSet::from_iter(defined.flat_map(|name| self.runners_of(name)));
        call(self.cluster, move |engine| runner::prune(engine, &kept)).await
    }
}
