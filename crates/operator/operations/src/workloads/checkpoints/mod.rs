//! The snapshot before an update, and the rollback to it. [`hive_access::checkpoints`] decides what they cover.

pub mod rollback;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context as _;
use bollard::models::ServiceSpec;
use hive_access::Engine;
use hive_access::checkpoints::{self, Checkpoint, History, Response, Update, WAIVE};
use hive_access::jobs::{PRE_DEPLOY, SETTINGS_PREFIX};
use hive_deploy::actual::Actual;
use hive_deploy::plan::{Action, Kind, Plan, Step};
use hive_deploy::split_image;
use hive_inventory::checkpoints::CONFIG_LABEL;
use hive_repository::backup::predates_checkpoints;
use hive_repository::request::Request;

use super::deployment::waiting::NotStarted;
use super::jobs::deployment::is_release;
use super::jobs::follow::call;
use crate::error::{CommandError, Interrupted, Result};
use crate::output;
use crate::repository::Remote;
use crate::site::phase_context::Context;
use crate::swarm::cluster::Cluster;
use crate::swarm::{claim, history};

/// Like the approval, it is not in `Context`, which other programs construct.
static IS_WAIVED: AtomicBool = AtomicBool::new(false);

/// The option of the commands that update services.
#[derive(Debug, clap::Args)]
pub struct Waiver {
    /// Update without taking a snapshot of the mirrored volumes first
    #[arg(long)]
    no_snapshot: bool,
}

impl Waiver {
    /// Applies the option to the running command.
    pub fn apply(&self) {
        IS_WAIVED.store(self.no_snapshot, Ordering::Relaxed);
    }
}

pub(crate) fn is_waived() -> bool {
    IS_WAIVED.load(Ordering::Relaxed)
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
    let update = |(spec, may_migrate)| {
        let spec = serde_json::to_value(spec)?;
        Ok(Update { spec, may_migrate })
    };
    all.into_values().map(update).collect()
}

/// Has a manager take or check the snapshots, and returns a line for each.
async fn request(
    context: &Context<'_>,
    cluster: &Cluster,
    updates: Vec<Update>,
    is_preview: bool,
) -> Result<Vec<String>> {
    if !updates.iter().any(Update::may_need_snapshot) {
        return Ok(Vec::new());
    }
    let planned = call(cluster, move |engine| checkpoints::plan(engine, &updates)).await?;
    let mut lines = Vec::new();
    for checkpoint in planned {
        if is_waived() {
            lines.push(format!(
                "{} gets no snapshot: --no-snapshot",
                checkpoint.name
            ));
            continue;
        }
        let link = cluster.manager().await;
        let host = (context.stage.host(link.host())).context("the manager is not in the stage")?;
        let remote = Remote::new(&context.private, host);
        let engine = Engine(link.socket().to_owned());
        if !is_preview {
            claim::before_change()?;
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
) -> hive_access::Result<String> {
    checkpoint.take(engine, is_preview, |request| {
        match remote.call(&Request::Snapshot(request)) {
            Ok(output) => Ok(serde_json::from_slice(&output.stdout)?),
            Err(error) if error.is_unsupported() => {
                Ok(Response::Unsupported(predates_checkpoints(&remote.host)))
            }
            Err(error) => Err(hive_access::Error::Refused(error.to_string())),
        }
    })
}

/// A line for each snapshot that the updates would get.
pub(crate) async fn preview(
    context: &Context<'_>,
    cluster: &Cluster,
    updates: Vec<Update>,
) -> Result<Vec<String>> {
    request(context, cluster, updates, true).await
}

/// Whether a deployment has snapshots to settle.
#[must_use]
pub(crate) struct Taken(bool);

/// Takes the snapshots that the updates need. `actual` shows whether an earlier command has taken any.
pub(crate) async fn before(
    context: &Context<'_>,
    cluster: &Cluster,
    updates: Vec<Update>,
    actual: Option<&Actual>,
) -> Result<Taken> {
    let lines = request(context, cluster, updates, false).await?;
    for line in &lines {
        output::say(&format!("  {line}"));
        history::note(line.split(": ").next().unwrap_or_default().to_owned());
    }
    Ok(Taken(!lines.is_empty() || actual.is_none_or(has_records)))
}

fn has_records(actual: &Actual) -> bool {
    (actual.configs.keys()).any(|name| name.starts_with(CONFIG_LABEL))
}

impl Taken {
    /// Records the result of the deployment of `services`, and adds the way back to its error.
    pub async fn settle(
        self,
        cluster: &Cluster,
        services: Vec<String>,
        result: Result<()>,
    ) -> Result<()> {
        let failed = match &result {
            _ if !self.0 => return result,
            Ok(()) => Vec::new(),
            Err(error) if error.downcast_ref::<Interrupted>().is_some() => return result,
            Err(error) => (error.downcast_ref::<NotStarted>())
                .map_or_else(|| services.clone(), |it| it.failed.clone()),
        };
        let settle = move |engine: &Engine| checkpoints::settle(engine, &services, &failed);
        let offers = call(cluster, settle).await.unwrap_or_else(|error| {
            output::warn(&format!(
                "the result of the update was not recorded with its snapshot: {}",
                error.last_cause()
            ));
            Vec::new()
        });
        result.map_err(|error| offers.into_iter().fold(error, CommandError::hint))
    }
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
