//! The `deploy-services` phase: plan, show, apply, wait.

use std::collections::BTreeSet;
use std::time::Instant;

use hive_deploy::actual::Actual;
use hive_deploy::apply::{Ended, Inputs};
use hive_deploy::convergence::ServiceState;
use hive_deploy::plan::{self, Action, Images, Kind, Plan, Request};
use hive_site::service::https::{ISSUER, SERVICE};
use serde::Serialize;

use super::account::{Account, State};
use super::connected::Connected;
use super::missing::Needs;
use super::reveal::Reveal;
use super::waiting::{self, Waiting};
use super::{
    anonymous_volumes, approval, carrying_out, failure, first_mount, local_data, plan_text,
    proxy_first,
};
use crate::error::{Result, Usage};
use crate::site::pending::Pending;
use crate::site::phase_context::Context;
use crate::swarm::cluster::{Cluster, session};
use crate::swarm::confirmation;
use crate::workloads::desired::{self, Purpose, Wanted};
use crate::workloads::jobs::{self, deployment::Deployment};
use crate::workloads::pins::{Selection, Tags};
use crate::workloads::release;
use crate::workloads::stack::{conflicts, declared};
use crate::workloads::{checkpoints, https};
use crate::{output, repository};

/// How a deployment went, for programs.
#[derive(Debug, Default, Serialize)]
struct Report {
    stage: String,
    /// Time until all hosts were connected to.
    connected_ms: u128,
    /// Time from there until the plan was made, pulls among it.
    planned_ms: u128,
    /// The pulls' part of that.
    pulled_ms: u128,
    plan: Option<Plan>,
    /// What was done.
    steps: Vec<Ended>,
    /// What was waited for.
    services: Vec<ServiceState>,
}

/// Options of a deployment, besides those of the phase.
#[derive(Debug, Default)]
pub struct How {
    /// Whether and how long to wait for tasks.
    pub waiting: Waiting,
    /// Whether the plan shows values that may be secret.
    pub reveal: Reveal,
    /// Print the plan and the result as JSON.
    pub json: bool,
    /// Remove services without confirmation.
    pub yes: bool,
    /// Record the services that are created, so that they are initialized later.
    pub initialize_created: bool,
    /// Set if the operator has already confirmed the changes.
    pub confirmed: Option<Confirmed>,
}

/// What a confirmed plan allows besides its changes.
#[derive(Debug, Clone, Default)]
pub struct Confirmed {
    /// The services whose images are pulled, in addition to rebuilt ones. Other tags may have moved, and must not.
    pub pull: BTreeSet<String>,
    /// Remove what is no longer in the inventory.
    pub prune: bool,
}

/// Plans the services, prints the plan, applies it and waits for the tasks. Unless the changes were confirmed, running
/// services get the newest image of their tag.
pub fn deploy(context: &Context<'_>, how: &How) -> Result<()> {
    match how.confirmed {
        Some(_) => deploy_locked(context, how),
        None => deploy_with(context, how, Tags::Newest),
    }
}

/// Like [`deploy`], with the images that `hive.lock` pins.
pub fn deploy_locked(context: &Context<'_>, how: &How) -> Result<()> {
    deploy_with(context, how, Tags::Locked)
}

fn deploy_with(context: &Context<'_>, how: &How, tags: Tags) -> Result<()> {
    let options = &context.options;
    let purpose = match (options.destroy, options.check) {
        (true, _) => Purpose::WithoutContents,
        (false, true) => Purpose::Look,
        (false, false) => Purpose::Make,
    };
    let wanted = desired::of(context, purpose)?;
    if !options.destroy {
        crate::workloads::deployment::reachability::check(&wanted.desired.services, context)?;
        desired::limited(context, "service", wanted.services.services.keys())?;
        crate::workloads::roles::preflight::warn_of_docker_api(context)?;
    }
    let _tunnels = crate::site::proxy::forward(context)?;
    let account = Account::default();
    let mut report = Report {
        stage: context.stage.name.to_string(),
        ..Report::default()
    };
    let work = in_swarm(context, (how, tags), wanted, &account, &mut report);
    let outcome = session::run_part(work, || account.words());
    if how.json {
        report.steps = how.reveal.steps(report.steps);
        output::json("deployment", &report)?;
    }
    outcome
}

async fn in_swarm(
    context: &Context<'_>,
    (how, tags): (&How, Tags),
    mut wanted: Wanted,
    account: &Account,
    report: &mut Report,
) -> Result<()> {
    let options = &context.options;
    let repository_config = (!options.destroy)
        .then(|| repository::config::of(context, &wanted.services))
        .transpose()?;
    let start = Instant::now();
    let cluster = Cluster::connect(&context.private, context.stage).await?;
    let mut connected = match options.destroy {
        true => Connected::to_swarm(&cluster).await,
        false => Connected::to_all(&cluster, "skipping its images and volumes").await,
    };
    report.connected_ms = start.elapsed().as_millis();

    let start = Instant::now();
    release::keep_tags(context, &mut connected.swarm, &mut wanted.desired.services).await?;
    let running = release::running_images(&mut connected.swarm).await?;
    let selection = Selection::read(context, &mut connected, &mut wanted, running).await?;
    let mut run = Run {
        selection,
        context,
        how,
        account,
        report,
        cluster: &cluster,
        connected,
        limit: limit(context, &wanted),
        rebuilt: Pending::load(&context.private)?.deploy,
        wanted,
    };
    let images = run.pull(tags).await?;
    let planned = run.plan(images).await?;
    run.report.planned_ms = start.elapsed().as_millis();
    run.show(&planned.plan)?;
    run.validate(&planned).await?;
    let updates = checkpoints::updates(&planned.plan, &planned.actual, &BTreeSet::new())?;
    if options.check {
        let snapshots = checkpoints::preview(context, &cluster, updates).await?;
        snapshots.iter().for_each(|line| output::say(line));
        return run.show_notes(&planned);
    }
    if options.destroy && !planned.plan.is_empty() {
        confirm(context, how, &planned.plan).await?;
    }
    approval::require(&planned.plan, &run.described(&planned.plan)).await?;
    let taken = checkpoints::before(context, &cluster, updates, Some(&planned.actual)).await?;
    run.prepare_volumes(&planned).await?;
    if let Some(config) = &repository_config {
        repository::config::deploy(context, config, &run.wanted.services)?;
    }
    run.record_new_services(&planned.actual)?;
    let result = run.apply_and_wait(&planned).await;
    let services = waiting::awaited(&planned.plan, &planned.actual).into_iter();
    let services = services
        .map(|(name, _)| name)
        .chain(planned.plan.touched_services());
    taken.settle(&cluster, services.collect(), result).await
}

/// The services of `-l`. The proxy does not start without the certificates of its issuer.
fn limit(context: &Context<'_>, wanted: &Wanted) -> Vec<String> {
    let mut limit = context.options.limit.clone();
    if !context.options.destroy
        && limit.iter().any(|name| name == SERVICE)
        && wanted.services.services.contains_key(ISSUER)
    {
        limit.push(ISSUER.into());
    }
    limit
}

/// What the steps of a deployment share.
struct Run<'a> {
    context: &'a Context<'a>,
    how: &'a How,
    account: &'a Account,
    report: &'a mut Report,
    cluster: &'a Cluster,
    connected: Connected<'a>,
    wanted: Wanted,
    selection: Selection,
    /// All services if it is empty.
    limit: Vec<String>,
    /// The services whose images were built since their last deployment.
    rebuilt: BTreeSet<String>,
}

/// A plan, and what it was made from.
struct Planned {
    plan: Plan,
    actual: Actual,
    images: Images,
    request: Request,
    needs: Needs,
}

impl Run<'_> {
    fn is_selected(&self, name: &String) -> bool {
        self.limit.is_empty() || self.limit.contains(name)
    }

    /// Pulls the selected images, gives each service its own, and warns of local data.
    async fn pull(&mut self, tags: Tags) -> Result<Images> {
        if self.context.options.destroy {
            return Ok(Images::default());
        }
        let rebuilt = self.selection.sharing(&self.rebuilt);
        let names = self.wanted.desired.services.iter().map(|it| &it.name);
        let mut picked = BTreeSet::from_iter(names.filter(|it| self.is_selected(it)).cloned());
        if let Some(Confirmed { pull, .. }) = &self.how.confirmed {
            picked.retain(|name| pull.contains(name) || rebuilt.contains(name));
        }
        let mut pulled = Vec::new();
        if !self.context.options.check {
            self.account.is(State::Pulling);
            let (start, logins) = (Instant::now(), &self.wanted.credentials);
            let (context, connected) = (self.context, &mut self.connected);
            pulled = (self
                .selection
                .fetch(context, connected, logins, (&picked, &rebuilt), tags))
            .await?;
            let architecture = context.stage.image.architecture();
            super::platforms::check(&connected.engines, &pulled, architecture).await?;
            self.report.pulled_ms = start.elapsed().as_millis();
            self.account.is(State::Looking);
        }
        let Wanted {
            services, desired, ..
        } = &mut self.wanted;
        let images = self.selection.pin(&mut desired.services, &pulled);
        let picked = desired
            .services
            .iter()
            .filter(|it| picked.contains(&it.name));
        for service in picked.clone() {
            local_data::warn(local_data::of_site(service, services, self.context.stage));
        }
        local_data::warn(local_data::of_images(&self.connected.engines, picked).await);
        Ok(images)
    }

    async fn plan(&mut self, images: Images) -> Result<Planned> {
        let removes = self.context.options.destroy;
        let services = self.wanted.desired.services.iter();
        let needs = Needs::of(&Vec::from_iter(
            services.filter(|service| self.is_selected(&service.name)),
        ));
        let desired = &mut self.wanted.desired;
        let actual = self
            .connected
            .actual(!removes && needs.has_volumes(desired))
            .await?;
        let mut request = Request::services();
        if !self.limit.is_empty() {
            request = request.only(self.limit.iter().cloned());
        }
        request = match removes {
            true => request.removing(),
            false => needs.narrow(desired, &actual, request),
        };
        let prunes = self
            .how
            .confirmed
            .as_ref()
            .is_some_and(|confirmed| confirmed.prune);
        // Networks are never pruned, and `build-networks` lists those that are left.
        if prunes && !request.kinds.contains(&Kind::Network) {
            request = request.pruning();
        }
        let mut plan = plan::plan(desired, &actual, &images, &request)
            .map_err(|error| Usage(error.to_string()))?;
        plan.leftovers.retain(|left| left.kind != Kind::Network);
        conflicts::mark_fixed_names(&mut plan, desired, &actual);
        Ok(Planned {
            plan,
            actual,
            images,
            request,
            needs,
        })
    }

    /// The plan as the operator reads it.
    fn described(&self, plan: &Plan) -> Plan {
        let mut shown = self.how.reveal.plan(plan);
        self.selection.describe(&mut shown);
        shown
    }

    fn show(&mut self, plan: &Plan) -> Result<()> {
        self.report.plan = Some(self.how.reveal.plan(plan));
        if !self.how.json && self.how.confirmed.is_none() {
            output::data_detail(&plan_text::text_as_is(&self.described(plan)))?;
        }
        Ok(())
    }

    /// A failure is only a warning: a service that the lock does not know keeps its image.
    async fn record_images(&mut self, planned: &Planned) {
        if self.context.options.destroy {
            return;
        }
        let unchanged = planned
            .plan
            .steps
            .iter()
            .filter(|it| it.action == Action::Unchanged);
        let done = self.report.steps.iter().map(|ended| &ended.step);
        let (mut deployed, mut removed) = (BTreeSet::new(), BTreeSet::new());
        for step in unchanged.chain(done).filter(|it| it.kind == Kind::Service) {
            match step.action {
                Action::Remove { .. } => removed.insert(step.name.clone()),
                _ => deployed.insert(step.name.clone()),
            };
        }
        let (site, connected) = (&self.context.folder.root, &mut self.connected);
        if let Err(error) = (self.selection.record(site, connected, &deployed, &removed)).await {
            let cause = error.last_cause();
            output::warn(&format!(
                "the images were not recorded in hive.lock: {cause}"
            ));
        }
    }

    fn show_notes(&self, Planned { plan, actual, .. }: &Planned) -> Result<()> {
        let mut notes = jobs::deployment::notes(plan, &self.wanted.services)?;
        let first_mounts = first_mount::of(plan, actual, &first_mount::Owners::new());
        notes.extend(first_mounts.iter().filter_map(|first| first.note()));
        notes.iter().for_each(|note| output::say(note));
        Ok(())
    }

    async fn validate(
        &self,
        Planned {
            plan,
            actual,
            needs,
            ..
        }: &Planned,
    ) -> Result<()> {
        if self.context.options.destroy {
            return carrying_out::refuse_blocked(plan);
        }
        let Wanted {
            services, desired, ..
        } = &self.wanted;
        needs.check_volumes(services, actual)?;
        carrying_out::refuse_blocked(plan)?;
        https::checks::refuse_shared_names(plan, actual)?;
        declared::refuse_unsupported(plan)?;
        super::passwords::refuse_unapplied(plan, actual)?;
        if plan.touched_services().iter().any(|name| name == SERVICE) {
            // The running proxy reports the warnings afterwards.
            https::checks::own_certificate(desired)?;
        }
        https::validate(&self.connected, plan, desired, self.context.options.check).await?;
        jobs::deployment::check_hosts(
            self.cluster,
            &self.connected,
            self.context.stage,
            plan,
            services,
        )
        .await
    }

    async fn prepare_volumes(&mut self, Planned { plan, actual, .. }: &Planned) -> Result<()> {
        anonymous_volumes::refuse(self.cluster, &mut self.connected, plan, actual).await?;
        for first in first_mount::of(plan, actual, &desired::owners(self.context)?) {
            first
                .prepare(self.context, self.cluster, &mut self.connected)
                .await?;
        }
        Ok(())
    }

    fn record_new_services(&self, actual: &Actual) -> Result<()> {
        if !self.how.initialize_created {
            return Ok(());
        }
        let services = self.wanted.services.services.values();
        let created = services.filter(|service| {
            !service.initialize_roles.is_empty() && !actual.services.contains_key(&service.name)
        });
        let names = created.map(|service| service.name.clone());
        Pending::update(&self.context.private, |pending| {
            pending.initialize.extend(names)
        })
    }

    async fn apply_and_wait(&mut self, planned: &Planned) -> Result<()> {
        let applied = self.apply(planned).await;
        self.record_images(planned).await;
        if let Err(error) = applied {
            return Err(https::load_despite(&mut self.connected, &planned.plan, error).await);
        }
        let waited = self.wait(planned).await;
        if waited.is_err() {
            // Swarm may have rolled an update back.
            self.record_images(planned).await;
        }
        waited
    }

    async fn apply(&mut self, planned: &Planned) -> Result<()> {
        let inputs = Inputs {
            desired: &self.wanted.desired,
            images: &planned.images,
            request: &planned.request,
            credentials: &self.wanted.credentials,
            hosts: &self.connected.engines,
        };
        let parts = proxy_first::split(&planned.plan, &planned.actual);
        let parts = parts.filter(|_| !self.how.waiting.detach);
        if let Some((first, _)) = &parts {
            let (swarm, account) = (&mut self.connected.swarm, self.account);
            let (progress, done) = (
                (0, carrying_out::count(&planned.plan)),
                &mut self.report.steps,
            );
            carrying_out::carry_out_part(swarm, first, progress, &inputs, account, done).await?;
            let (awaited, timeout) = (
                waiting::awaited(first, &planned.actual),
                self.how.waiting.timeout,
            );
            let new = waiting::new_services(first, &planned.actual);
            // The shared account would claim that the whole plan was applied.
            let states = waiting::wait(swarm, &awaited, &new, timeout, &Account::default()).await?;
            waiting::judge(&states).map_err(|error| {
                let cause = anyhow::anyhow!(error.last_cause());
                cause.context(format!(
                    "the update of {SERVICE} failed, so no other service was changed"
                ))
            })?;
        }
        let deployment = Deployment {
            cluster: self.cluster,
            plan: parts.as_ref().map_or(&planned.plan, |(_, rest)| rest),
            services: &self.wanted.services,
            actual: &planned.actual,
            inputs: &inputs,
            account: self.account,
            timeout: self.how.waiting.timeout,
        };
        deployment
            .apply(&mut self.connected.swarm, &mut self.report.steps)
            .await?;
        let is_deployed = |name: &String| self.rebuilt.contains(name) && self.is_selected(name);
        Pending::update(&self.context.private, |pending| {
            pending.deploy.retain(|name| !is_deployed(name))
        })
    }

    /// Waits for the tasks, and then loads their routes.
    async fn wait(&mut self, Planned { plan, actual, .. }: &Planned) -> Result<()> {
        let awaited = waiting::awaited(plan, actual);
        if self.how.waiting.detach {
            if !awaited.is_empty() {
                output::say("not waiting; `hive ps` shows progress");
            }
            return https::Proxy::load(&mut self.connected, plan, false).await;
        }
        let (new, timeout) = (
            waiting::new_services(plan, actual),
            self.how.waiting.timeout,
        );
        self.report.services = waiting::wait(
            &mut self.connected.swarm,
            &awaited,
            &new,
            timeout,
            self.account,
        )
        .await?;
        let loaded = https::Proxy::load(&mut self.connected, plan, true).await;
        failure::judge(self.cluster, &self.report.services)
            .await
            .and(loaded)
    }
}

/// Asks, while Ctrl-C still works.
async fn confirm(context: &Context<'_>, how: &How, plan: &Plan) -> Result<()> {
    if how.json {
        // What is asked about has to be seen.
        output::say(plan_text::text_as_is(&how.reveal.plan(plan)).trim_end());
    }
    let count = plan.counts().get("remove").copied().unwrap_or_default();
    let stage = context.stage.name.to_string();
    let what = format!(
        "{count} objects of stage {stage} will be removed, as listed above; volumes and networks are kept."
    );
    let yes = how.yes;
    let asked = tokio::task::spawn_blocking(move || confirmation::ask(&what, &stage, yes));
    asked.await?
}
