//! Applies a plan whose services have jobs or dependencies.
//!
//! Networks, volumes, secrets and configs come first, and removals last. [`super::order`] decides about the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::anyhow;
use bollard::models::ServiceSpec;
use futures_util::future::join_all;
use hive_access::jobs::{COMMAND_PREFIX, Job, PRE_DEPLOY, puller, runner};
use hive_deploy::actual::Actual;
use hive_deploy::apply::{Ended, Inputs};
use hive_deploy::desired::Owner;
use hive_deploy::managers::Swarm;
use hive_deploy::plan::{Action, Kind, Plan};
use hive_inventory::jobs::is_runner;
use hive_inventory::seed::Member;
use hive_site::Stage;
use hive_site::service::model::Services;
use hive_site::stacks::{ONE_SHOT_LABEL, STARTED_LABEL};

use super::follow::call;
use super::order::{self, Event, Order};
use super::rollout::Rollout;
use crate::error::{CommandError, Result};
use crate::output;
use crate::site::phase_context::Context;
use crate::swarm::cluster::Cluster;
use crate::workloads::deployment::account::Account;
use crate::workloads::deployment::connected::Connected;
use crate::workloads::deployment::{carrying_out, waiting};
use crate::workloads::https;

const PROBE: &str = "hived jobs supported 2>/dev/null; echo $?";
/// The exit status of a `hived` that does not know the arguments.
const UNSUPPORTED: &str = "2";
const PROBE_TIMEOUT: Duration = Duration::from_secs(20);

/// A line for each job that applying the plan would run, and for each route that it concerns.
pub(crate) fn notes(plan: &Plan, services: &Services) -> Result<Vec<String>> {
    let jobs = jobs(plan, services)?.into_keys();
    let jobs = jobs.map(|name| format!("job {PRE_DEPLOY} runs before service {name} changes"));
    Ok(jobs.chain(https::route_notes(plan, services)).collect())
}

/// The `needs` of the jobs to run, by service.
fn jobs(plan: &Plan, services: &Services) -> Result<BTreeMap<String, Vec<String>>> {
    let mut jobs = BTreeMap::new();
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
    Ok(jobs)
}

fn published_ports(spec: &ServiceSpec) -> BTreeSet<i64> {
    let ports = spec
        .endpoint_spec
        .iter()
        .flat_map(|endpoint| endpoint.ports.iter().flatten());
    ports.filter_map(|port| port.published_port).collect()
}

/// Whether the change concerns the service's containers or its `pre_deploy` command.
pub(crate) fn is_release(action: &Action) -> bool {
    let is_relevant = |path: &str| match path.split('.').next() {
        Some("labels") => path == format!("labels.{COMMAND_PREFIX}{PRE_DEPLOY}"),
        first => !matches!(
            first,
            Some("replicas" | "update" | "rollback" | hive_deploy::DATA_HOST)
        ),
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
    pub context: &'a Context<'a>,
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
    /// Applies the plan, and adds each step to `done`.
    ///
    /// # Errors
    /// With [`waiting::NotStarted`], a failure held up some services, and all others were applied and awaited.
    pub async fn apply(&self, swarm: &mut Swarm<&Cluster>, done: &mut Vec<Ended>) -> Result<()> {
        carrying_out::refuse_blocked(self.plan)?;
        self.prepare_runners().await?;
        let jobs = jobs(self.plan, self.services)?;
        Rollout::run(self, &self.order(&jobs), swarm, done).await?;
        self.prepare_pullers().await?;
        self.prune_runners().await
    }

    /// Keeps the logins with which the releases of deployers pull their images.
    async fn prepare_pullers(&self) -> Result<()> {
        let operators = self.context.stage.operators.iter();
        let releasable = BTreeSet::from_iter(operators.flat_map(|it| it.services.clone()));
        let services = self.inputs.desired.services.iter();
        for service in services.filter(|it| releasable.contains(&it.name) && self.deploys(&it.name))
        {
            if let Some(login) = super::login(self.inputs.credentials, service.image())? {
                let spec = serde_json::to_value(&service.spec)?;
                call(self.cluster, move |engine| {
                    puller::prepare(engine, &spec, &login)
                })
                .await?;
            }
        }
        if self.has_runners() {
            call(self.cluster, move |engine| {
                puller::prune(engine, &releasable)
            })
            .await?;
        }
        Ok(())
    }

    fn deploys(&self, service: &str) -> bool {
        self.plan.steps.iter().any(|step| {
            step.kind == Kind::Service
                && step.name == service
                && !matches!(step.action, Action::Remove { .. })
        })
    }

    fn has_runners(&self) -> bool {
        (self.actual.services.values()).any(|found| is_runner(&found.spec.labels))
    }

    fn order<'s>(&'s self, jobs: &'s BTreeMap<String, Vec<String>>) -> Order<'s> {
        let new = waiting::new_services(self.plan, self.actual);
        let steps = || {
            self.plan
                .steps
                .iter()
                .filter(|step| step.kind == Kind::Service)
        };
        let changed = steps().filter(|step| step.action != Action::Unchanged);
        let released = Vec::from_iter(changed.filter_map(|step| {
            let old = published_ports(&self.actual.services.get(&step.name)?.spec);
            Some((
                step.name.as_str(),
                &old - &step.spec().map(published_ports).unwrap_or_default(),
            ))
        }));
        let mut services = BTreeMap::new();
        for step in steps() {
            let ports = step.spec().map(published_ports).unwrap_or_default();
            let givers = released
                .iter()
                .filter(|(_, released)| !released.is_disjoint(&ports));
            let mut service = order::Service {
                needs: jobs
                    .get(&step.name)
                    .map(|needs| needs.iter().map(String::as_str).collect()),
                takes_ports_from: givers.map(|(name, _)| *name).collect(),
                ..order::Service::default()
            };
            if let Some(defined) = self.services.services.get(&step.name) {
                let label = |name: &str| defined.labels.get(name).map(String::as_str);
                // Only a new service without a job is retried until the names of its dependencies resolve.
                let is_retried = new.contains(&step.name) && service.needs.is_none();
                let started = label(STARTED_LABEL)
                    .filter(|_| is_retried)
                    .unwrap_or_default();
                let event = |name| match started.split(' ').any(|other| other == name) {
                    true => Event::Started(name),
                    false => Event::Ready(name),
                };
                service.depends_on = defined.depends_on().map(event).collect();
                service.stack = label(&Owner::stack("").label);
                service.is_one_shot = label(ONE_SHOT_LABEL).is_some();
            }
            services.insert(step.name.as_str(), service);
        }
        Order::new(&services)
    }

    async fn prepare_runners(&self) -> Result<()> {
        for service in &self.inputs.desired.services {
            if !self.deploys(&service.name) || self.runners_of(&service.name).is_empty() {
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
        // Only the inventory has jobs.
        if self.inputs.desired.owner != Owner::site() || !self.has_runners() {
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
