//! The `deploy-services` phase: plan, show, apply, wait.

use std::collections::BTreeSet;
use std::time::Instant;

use hive_deploy::apply::{Ended, Inputs};
use hive_deploy::convergence::ServiceState;
use hive_deploy::desired::DesiredService;
use hive_deploy::plan::{self, Images, Kind, Plan, Request};
use hive_site::service::https::{ISSUER, SERVICE};
use serde::Serialize;

use super::account::{Account, State};
use super::connected::Connected;
use super::missing::Needs;
use super::reveal::Reveal;
use super::waiting::{self, Waiting};
use super::{carrying_out, local_data, plan_text, pulls};
use crate::error::{Result, Usage};
use crate::site::pending::Pending;
use crate::site::phase_context::Context;
use crate::swarm::cluster::{Cluster, session};
use crate::swarm::confirmation;
use crate::workloads::desired::{self, Purpose, Wanted};
use crate::workloads::https;
use crate::workloads::jobs::{self, deployment::Deployment};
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

/// Plans the services, prints the plan, applies it and waits for the tasks.
pub fn deploy(context: &Context<'_>, how: &How) -> Result<()> {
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
    let work = in_swarm(context, how, wanted, &account, &mut report);
    let outcome = session::run_part(work, || account.words());
    if how.json {
        report.steps = how.reveal.steps(report.steps);
        output::json("deployment", &report)?;
    }
    outcome
}

async fn in_swarm(
    context: &Context<'_>,
    how: &How,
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
    let mut all = std::mem::take(&mut wanted.desired.services);
    crate::workloads::release::keep_tags(context, &mut connected.swarm, &mut all).await?;
    let mut limit = options.limit.clone();
    // The proxy does not start without the certificates of its issuer.
    if !options.destroy
        && limit.iter().any(|name| name == SERVICE)
        && wanted.services.services.contains_key(ISSUER)
    {
        limit.push(ISSUER.into());
    }
    let is_picked = |service: &&DesiredService| limit.is_empty() || limit.contains(&service.name);
    let mut picked: Vec<&DesiredService> = all.iter().filter(is_picked).collect();
    let needs = Needs::of(&picked);
    let rebuilt = Pending::load(&context.private)?.deploy;
    if let Some(Confirmed { pull, .. }) = &how.confirmed {
        picked.retain(|service| pull.contains(&service.name) || rebuilt.contains(&service.name));
    }
    let mut images = Images::default();
    if !options.destroy {
        let mut pulled = Vec::new();
        if !options.check {
            account.is(State::Pulling);
            let pulling = Instant::now();
            pulled = pulls::pull(&connected.engines, &picked, &wanted.credentials).await?;
            report.pulled_ms = pulling.elapsed().as_millis();
            account.is(State::Looking);
        }
        images = pulls::survey(&mut connected, &all, &pulled).await?;
        for service in &picked {
            local_data::warn(local_data::of_site(
                service,
                &wanted.services,
                context.stage,
            ));
        }
        local_data::warn(local_data::of_images(&connected.engines, picked.iter().copied()).await);
    }
    drop(picked);
    wanted.desired.services = all;
    let has_volumes = !options.destroy && needs.has_volumes(&wanted.desired);
    let actual = connected.actual(has_volumes).await?;
    let mut request = Request::services();
    if !limit.is_empty() {
        request = request.only(limit.iter().cloned());
    }
    request = match options.destroy {
        true => request.removing(),
        false => needs.narrow(&mut wanted.desired, &actual, request),
    };
    // Networks are never pruned.
    if how
        .confirmed
        .as_ref()
        .is_some_and(|confirmed| confirmed.prune)
        && !request.kinds.contains(&Kind::Network)
    {
        request = request.pruning();
    }
    let mut plan = plan::plan(&wanted.desired, &actual, &images, &request)
        .map_err(|error| Usage(error.to_string()))?;
    // What is left of networks is build-networks' business.
    plan.leftovers.retain(|left| left.kind != Kind::Network);
    report.planned_ms = start.elapsed().as_millis();
    let shown = report.plan.insert(how.reveal.plan(&plan));
    if !how.json && how.confirmed.is_none() {
        output::data(&plan_text::text_as_is(shown))?;
    }
    if !options.destroy {
        needs.check_volumes(&wanted.services, &actual)?;
    }
    carrying_out::refuse_blocked(&plan)?;
    if !options.destroy {
        https::checks::refuse_shared_names(&plan, &actual)?;
        if plan.touched_services().iter().any(|name| name == SERVICE) {
            // The running proxy reports the warnings afterwards.
            https::checks::own_certificate(&wanted.desired)?;
        }
        https::validate(&connected, &plan, &wanted.desired).await?;
    }
    let inputs = Inputs {
        desired: &wanted.desired,
        images: &images,
        request: &request,
        credentials: &wanted.credentials,
        hosts: &connected.engines,
    };
    let deployment = Deployment {
        cluster: &cluster,
        plan: &plan,
        services: &wanted.services,
        actual: &actual,
        inputs: &inputs,
        account,
        timeout: how.waiting.timeout,
    };
    deployment.check_hosts(context.stage).await?;
    if options.check {
        for note in jobs::deployment::notes(&plan, &wanted.services)? {
            output::say(&note);
        }
        return Ok(());
    }
    if options.destroy && !plan.is_empty() {
        confirm(context, how, &plan).await?;
    }
    if let Some(config) = &repository_config {
        repository::config::deploy(context, config, &wanted.services)?;
    }
    if how.initialize_created {
        let services = wanted.services.services.values();
        let created = services.filter(|service| {
            !service.initialize_roles.is_empty() && !actual.services.contains_key(&service.name)
        });
        let names = created.map(|service| service.name.clone());
        Pending::update(&context.private, |pending| pending.initialize.extend(names))?;
    }
    let done = &mut report.steps;
    deployment.apply(&mut connected.swarm, done).await?;
    let deployed =
        |name: &String| rebuilt.contains(name) && (limit.is_empty() || limit.contains(name));
    Pending::update(&context.private, |pending| {
        pending.deploy.retain(|name| !deployed(name))
    })?;
    let awaited = waiting::awaited(&plan, &actual);
    if how.waiting.detach {
        if !awaited.is_empty() {
            output::say("not waiting; `hive ps` shows progress");
        }
        return https::Proxy::load(&mut connected, &plan, false).await;
    }
    let swarm = &mut connected.swarm;
    let timeout = how.waiting.timeout;
    let new = waiting::new_services(&plan, &actual);
    report.services = waiting::wait(swarm, &awaited, &new, timeout, account).await?;
    // A route changes once its service runs.
    let loaded = https::Proxy::load(&mut connected, &plan, true).await;
    waiting::judge(&report.services).and(loaded)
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
