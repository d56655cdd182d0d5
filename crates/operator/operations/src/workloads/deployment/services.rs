//! The inventory as the source of a deployment: the phase `deploy-services`.

use std::collections::BTreeSet;
use std::time::Instant;

use hive_deploy::actual::Actual;
use hive_deploy::plan::{Action, Images, Kind, Plan, Request};
use hive_site::service::https::{ISSUER, SERVICE};
use serde::Serialize;

use super::account::{Account, State};
use super::connected::Connected;
use super::first_mount::Owners;
use super::missing::Needs;
use super::plan_text;
use super::sequence::{self, Outcome, Planned, Run, Source};
use crate::error::Result;
use crate::site::pending::Pending;
use crate::site::phase_context::Context;
use crate::swarm::cluster::{Cluster, session};
use crate::workloads::desired::{self, Purpose, Wanted};
use crate::workloads::pins::{Selection, Tags};
use crate::workloads::release;
use crate::{output, repository};

/// How a deployment went, for programs.
#[derive(Debug, Default, Serialize)]
struct Report {
    stage: String,
    #[serde(flatten)]
    times: Times,
    #[serde(flatten)]
    outcome: Outcome,
}

#[derive(Debug, Default, Serialize)]
struct Times {
    /// Time until all hosts were connected to.
    connected_ms: u128,
    /// Time from there until the plan was made, pulls among it.
    planned_ms: u128,
    /// The pulls' part of that.
    pulled_ms: u128,
}

/// Options of a deployment, besides those of the phase.
#[derive(Debug, Default)]
pub struct How {
    /// Those of every deployment.
    pub options: sequence::Options,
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
    if how.options.json {
        report.outcome.steps = how.options.reveal.steps(report.outcome.steps);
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
    report.times.connected_ms = start.elapsed().as_millis();

    let start = Instant::now();
    release::keep_tags(context, &mut connected.swarm, &mut wanted.desired.services).await?;
    let running = release::running_images(&mut connected.swarm).await?;
    let selection = Selection::read(context, &mut connected, &mut wanted, running).await?;
    let mut site = Site {
        how,
        tags,
        selection,
        repository_config,
        limit: limit(context, &wanted),
        rebuilt: Pending::load(&context.private)?.deploy,
        needs: Needs::default(),
        start,
        times: &mut report.times,
    };
    let mut run = Run {
        context,
        options: &how.options,
        account,
        cluster: &cluster,
        connected,
        wanted,
        outcome: &mut report.outcome,
    };
    run.deploy(&mut site).await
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

/// The inventory's part of a deployment.
struct Site<'a> {
    how: &'a How,
    tags: Tags,
    selection: Selection,
    /// `None` for a removal.
    repository_config: Option<repository::config::Desired>,
    /// All services if it is empty.
    limit: Vec<String>,
    /// The services whose images were built since their last deployment.
    rebuilt: BTreeSet<String>,
    needs: Needs,
    start: Instant,
    times: &'a mut Times,
}

impl Site<'_> {
    fn is_selected(&self, name: &String) -> bool {
        self.limit.is_empty() || self.limit.contains(name)
    }

    /// A failure is only a warning: a service that the lock does not know keeps its image.
    async fn record_images(&mut self, run: &mut Run<'_>, plan: &Plan) {
        let unchanged = plan
            .steps
            .iter()
            .filter(|it| it.action == Action::Unchanged);
        let done = run.outcome.steps.iter().map(|ended| &ended.step);
        let (mut deployed, mut removed) = (BTreeSet::new(), BTreeSet::new());
        for step in unchanged.chain(done).filter(|it| it.kind == Kind::Service) {
            match step.action {
                Action::Remove { .. } => removed.insert(step.name.clone()),
                _ => deployed.insert(step.name.clone()),
            };
        }
        let (site, connected) = (&run.context.folder.root, &mut run.connected);
        if let Err(error) = (self.selection.record(site, connected, &deployed, &removed)).await {
            let cause = error.last_cause();
            output::warn(&format!(
                "the images were not recorded in hive.lock: {cause}"
            ));
        }
    }
}

impl Source for Site<'_> {
    async fn pull(&mut self, run: &mut Run<'_>) -> Result<Images> {
        let rebuilt = self.selection.sharing(&self.rebuilt);
        let names = run.wanted.desired.services.iter().map(|it| &it.name);
        let mut picked = BTreeSet::from_iter(names.filter(|it| self.is_selected(it)).cloned());
        if let Some(Confirmed { pull, .. }) = &self.how.confirmed {
            picked.retain(|name| pull.contains(name) || rebuilt.contains(name));
        }
        let mut pulled = Vec::new();
        if !run.context.options.check {
            run.account.is(State::Pulling);
            let (start, logins) = (Instant::now(), &run.wanted.credentials);
            let (context, connected) = (run.context, &mut run.connected);
            let fetch =
                (self.selection).fetch(context, connected, logins, (&picked, &rebuilt), self.tags);
            pulled = fetch.await?;
            let architecture = context.stage.image.architecture;
            super::platforms::check(&connected.engines, &pulled, architecture).await?;
            self.times.pulled_ms = start.elapsed().as_millis();
            run.account.is(State::Looking);
        }
        Ok(self
            .selection
            .pin(&mut run.wanted.desired.services, &pulled))
    }

    async fn request(&mut self, run: &mut Run<'_>) -> Result<(Actual, Request)> {
        let (removes, desired) = (run.context.options.destroy, &mut run.wanted.desired);
        let selected = desired
            .services
            .iter()
            .filter(|it| self.is_selected(&it.name));
        self.needs = Needs::of(&Vec::from_iter(selected));
        let has_volumes = !removes && self.needs.has_volumes(desired);
        let actual = run.connected.actual(has_volumes).await?;
        let mut request = Request::services();
        if !self.limit.is_empty() {
            request = request.only(self.limit.iter().cloned());
        }
        request = match removes {
            true => request.removing(),
            false => self.needs.narrow(desired, &actual, request),
        };
        let prunes = self.how.confirmed.as_ref().is_some_and(|it| it.prune);
        // Networks are never pruned, and `build-networks` lists those that are left.
        if prunes && !request.kinds.contains(&Kind::Network) {
            request = request.pruning();
        }
        Ok((actual, request))
    }

    fn show(&mut self, run: &Run<'_>, plan: &mut Plan) -> Result<Plan> {
        self.times.planned_ms = self.start.elapsed().as_millis();
        plan.leftovers.retain(|left| left.kind != Kind::Network);
        let mut shown = run.options.reveal.plan(plan);
        self.selection.describe(&mut shown);
        if !run.options.json && self.how.confirmed.is_none() {
            output::data_detail(&plan_text::text_as_is(&shown))?;
        }
        Ok(shown)
    }

    fn check(&self, run: &Run<'_>, planned: &Planned) -> Result<()> {
        (self.needs).check_volumes(&run.wanted.services, &planned.actual)
    }

    fn owners(&self, run: &Run<'_>) -> Result<Owners> {
        desired::owners(run.context)
    }

    fn prepare(&self, run: &Run<'_>, planned: &Planned) -> Result<()> {
        if let Some(config) = &self.repository_config {
            repository::config::deploy(run.context, config, &run.wanted.services)?;
        }
        if !self.how.initialize_created {
            return Ok(());
        }
        let created = run.wanted.services.services.values().filter(|service| {
            !service.initialize_roles.is_empty()
                && !planned.actual.services.contains_key(&service.name)
        });
        Pending::update(&run.context.private, |pending| {
            (pending.initialize).extend(created.map(|service| service.name.clone()));
        })
    }

    async fn record(
        &mut self,
        run: &mut Run<'_>,
        planned: &Planned,
        is_written: bool,
    ) -> Result<()> {
        if !run.context.options.destroy {
            self.record_images(run, &planned.plan).await;
        }
        if !is_written {
            return Ok(());
        }
        let is_deployed = |name: &String| self.rebuilt.contains(name) && self.is_selected(name);
        Pending::update(&run.context.private, |pending| {
            pending.deploy.retain(|name| !is_deployed(name));
        })
    }

    fn task_list(&self) -> String {
        "hive ps".into()
    }
}
