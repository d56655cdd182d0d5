//! The snapshot before an update, and the rollback to it. [`hive_snapshots::checkpoints`] decides what they cover.

pub mod rollback;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use bollard::models::ServiceSpec;
use hive_access::failed_releases;
use hive_access::jobs::{PRE_DEPLOY, SETTINGS_PREFIX};
use hive_access::local_data::{self, Service};
use hive_deploy::actual::Actual;
use hive_deploy::plan::{Action, Kind, Plan, Step};
use hive_deploy::split_image;
use hive_docker::Engine;
use hive_inventory::checkpoints::CONFIG_LABEL;
use hive_repository::request::Request;
use hive_snapshots::checkpoints::{self, Checkpoint, History, Update, WAIVE};

use super::deployment::missing::has_record;
use super::deployment::waiting::NotStarted;
use super::jobs::deployment::is_release;
use super::jobs::follow::call;
use crate::error::{CommandError, Interrupted, Result};
use crate::output;
use crate::repository::Remote;
use crate::site::pending::Pending;
use crate::site::phase_context::Context;
use crate::swarm::cluster::Cluster;
use crate::swarm::{claim, history};

/// The option of the commands that update services.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub struct Waiver {
    /// Update without taking a snapshot of the mirrored volumes first
    #[arg(long)]
    pub no_snapshot: bool,
}

fn mirrored_volumes(spec: &ServiceSpec) -> impl Iterator<Item = String> + use<> {
    let mounts = Service::of(spec).mounts.into_iter();
    mounts.filter_map(|it| (it.kind == local_data::Kind::Mirrored).then_some(it.source))
}

fn image(spec: &ServiceSpec) -> Option<&str> {
    let container = spec.task_template.as_ref()?.container_spec.as_ref()?;
    container.image.as_deref()
}

/// Whether the step gives its service another image, or runs its `pre_deploy` job.
fn may_migrate(step: &Step) -> bool {
    let labels = step.spec().and_then(|spec| spec.labels.as_ref());
    let has_job =
        labels.is_some_and(|it| it.contains_key(&format!("{SETTINGS_PREFIX}{PRE_DEPLOY}")));
    match &step.action {
        action if has_job && is_release(action) => true,
        Action::Update { changes, .. } | Action::Recreate { changes } => {
            changes.iter().any(|change| change.path == "image")
        }
        _ => false,
    }
}

fn changed_services(plan: &Plan) -> impl Iterator<Item = (&Step, &ServiceSpec)> {
    let changed = (plan.steps.iter())
        .filter(|step| step.kind == Kind::Service && step.action != Action::Unchanged);
    changed.filter_map(|step| Some((step, step.spec()?)))
}

/// The services that a plan changes. The `rebuilt` ones may get another image although the plan does not show it yet.
pub(crate) fn updates(
    context: &Context<'_>,
    plan: &Plan,
    actual: &Actual,
    rebuilt: &BTreeSet<String>,
) -> Result<Vec<Update>> {
    let running =
        (rebuilt.iter()).filter_map(|name| Some((name, &actual.services.get(name)?.spec)));
    let mut all = BTreeMap::from_iter(running.clone().map(|(name, spec)| (name, (spec, true))));
    for (step, spec) in changed_services(plan) {
        let migrates = all.contains_key(&step.name) || may_migrate(step);
        all.insert(&step.name, (spec, migrates));
    }
    let unused = Pending::load(&context.private)?.unused_volumes;
    let update = |(name, (spec, migrates)): (&String, (&ServiceSpec, bool))| {
        let existing =
            mirrored_volumes(spec).filter(|it| has_record(it, actual) && !unused.contains(it));
        let existing = BTreeSet::from_iter(existing);
        // Nothing is known about the image that wrote the data.
        let inherits = !actual.services.contains_key(name) && !existing.is_empty();
        Ok(Update {
            spec: serde_json::to_value(spec)?,
            may_migrate: migrates || inherits,
            existing,
        })
    };
    all.into_iter().map(update).collect()
}

/// Records that the volumes of these services may get data from now on.
pub(crate) fn note_mounted(context: &Context<'_>, plan: &Plan, actual: &Actual) -> Result<()> {
    if Pending::load(&context.private)?.unused_volumes.is_empty() {
        return Ok(());
    }
    let specs =
        (actual.services.values().map(|it| &it.spec)).chain(changed_services(plan).map(|it| it.1));
    let mounted = BTreeSet::from_iter(specs.flat_map(mirrored_volumes));
    Pending::update(&context.private, |pending| {
        pending
            .unused_volumes
            .retain(|name| !mounted.contains(name));
    })
}

/// Has a manager take or check the snapshots, and returns a line for each.
async fn request(
    context: &Context<'_>,
    cluster: &Cluster,
    updates: Vec<Update>,
    waiver: Waiver,
    is_preview: bool,
) -> Result<Vec<String>> {
    if !updates.iter().any(Update::may_need_snapshot) {
        return Ok(Vec::new());
    }
    let planned = call(cluster, move |engine| {
        checkpoints::plan(engine, &updates, hive_access::jobs::needed_by_migration)
    })
    .await?;
    let mut lines = Vec::new();
    for checkpoint in planned {
        if waiver.no_snapshot {
            lines.push(format!(
                "{} gets no snapshot: --no-snapshot",
                checkpoint.name
            ));
            continue;
        }
        let link = cluster.manager().await;
        let host = (context.stage.host(link.host())).context("the manager is not in the stage")?;
        let remote = Remote::new(&context.private, host);
        let engine = Engine::at(link.socket().to_owned());
        if !is_preview {
            claim::before_change(context.global)?;
        }
        let take = move || take(checkpoint, &engine, &remote, is_preview);
        let line = tokio::task::spawn_blocking(take).await?;
        lines.push(line.map_err(|error| CommandError::from(error).hint(WAIVE))?);
    }
    Ok(lines)
}

fn take(
    checkpoint: Checkpoint,
    engine: &Engine,
    remote: &Remote,
    is_preview: bool,
) -> hive_docker::Result<String> {
    checkpoint.take(engine, is_preview, |request| {
        match remote.call(&Request::Snapshot(request)) {
            Ok(output) => Ok(serde_json::from_slice(&output.stdout)?),
            Err(error) => Err(hive_docker::Error::Refused(error.to_string())),
        }
    })
}

/// A line for each snapshot that the updates would get.
pub(crate) async fn preview(
    context: &Context<'_>,
    cluster: &Cluster,
    updates: Vec<Update>,
    waiver: Waiver,
) -> Result<Vec<String>> {
    request(context, cluster, updates, waiver, true).await
}

/// Takes the snapshots that the updates need.
pub(crate) async fn before(
    context: &Context<'_>,
    cluster: &Cluster,
    updates: Vec<Update>,
    waiver: Waiver,
) -> Result<()> {
    for line in request(context, cluster, updates, waiver, false).await? {
        output::say(&format!("  {line}"));
        history::note(
            context.global,
            line.split(": ").next().unwrap_or_default().to_owned(),
        );
    }
    Ok(())
}

fn has_records(actual: &Actual) -> bool {
    (actual.configs.keys()).any(|name| name.starts_with(CONFIG_LABEL))
}

/// Records the result for the `deployed` services, of which some were `updated`, and adds the way back to its error.
pub(crate) async fn settle(
    cluster: &Cluster,
    deployed: Vec<String>,
    updated: Vec<String>,
    result: Result<()>,
) -> Result<()> {
    let failed = match &result {
        Ok(()) => Vec::new(),
        Err(error) if error.downcast_ref::<Interrupted>().is_some() => return result,
        Err(error) => (error.downcast_ref::<NotStarted>())
            .map_or_else(|| deployed.clone(), |it| it.failed.clone()),
    };
    let settle = move |engine: &Engine| {
        let releases = Vec::from_iter(updated.iter().filter(|it| failed.contains(it)).cloned());
        let resolved = Vec::from_iter(deployed.iter().filter(|it| !failed.contains(it)).cloned());
        failed_releases::record(engine, &releases, &resolved)?;
        checkpoints::settle(engine, &deployed, &failed)
    };
    let offers = call(cluster, settle).await.unwrap_or_else(|error| {
        output::warn(&format!(
            "the result of the update was not recorded: {}",
            error.last_cause()
        ));
        Vec::new()
    });
    result.map_err(|error| offers.into_iter().fold(error, CommandError::hint))
}

/// Ends the failed releases of services that were rolled back.
pub async fn resolve(cluster: &Cluster, services: Vec<String>) -> Result<()> {
    call(cluster, move |engine| {
        failed_releases::record(engine, &[], &services)
    })
    .await
}

/// For each service that the plan would update as before `hive rollback --data`, a description. The images of `rebuilt`
/// services are about to be replaced.
pub(crate) async fn repeats(
    cluster: &Cluster,
    plan: &Plan,
    actual: &Actual,
    rebuilt: &BTreeSet<String>,
) -> Result<BTreeMap<String, String>> {
    let mut steps = changed_services(plan)
        .filter(|(step, _)| may_migrate(step))
        .peekable();
    if !has_records(actual) || steps.peek().is_none() {
        return Ok(BTreeMap::new());
    }
    let history = call(cluster, History::read).await?;
    let is_repeated = |(step, spec): &(&Step, &ServiceSpec)| {
        let images = history.rolled_back(&step.name).zip(image(spec));
        let images = images.map(|(old, new)| (split_image(old), split_image(new)));
        !rebuilt.contains(&step.name)
            && images.is_some_and(|(old, new)| {
                old.0 == new.0 && old.1.zip(new.1).is_none_or(|(old, new)| old == new)
            })
    };
    const TEXT: &str = "this REPEATS an update that was rolled back with its data; to stay on the restored version, undo the edit in the site";
    let repeated = steps.filter(is_repeated);
    Ok((repeated.map(|(step, _)| (step.name.clone(), TEXT.to_owned()))).collect())
}
