//! `hive rollback --data`: shows what it discards, and has a host carry it out.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use anyhow::anyhow;
use hive_access::local_data;
use hive_deploy::actual::Actual;
use hive_inventory::jobs::{FINISH_RESTORE, RESTORING, is_restoring};
use hive_inventory::seed::Member;
use hive_repository::request::Request;
use hive_site::Host;
use hive_snapshots::checkpoints::{self, Cause, Checkpoint, History, Wanted};
use hive_snapshots::rollback::Rollback;
use jiff::Timestamp;
use serde_json::Value;

use crate::error::{CommandError, Result};
use crate::output;
use crate::repository::{Remote, own_repository};
use crate::site::phase_context::Context;
use crate::swarm::cluster::{Cluster, session};
use crate::swarm::{claim, confirmation, history};
use crate::workloads::deployment::connected::Connected;
use crate::workloads::jobs::follow::call;

/// What the operator asks for.
#[derive(Debug, Clone, Copy)]
pub struct Options<'a> {
    /// A stack or a service.
    pub name: &'a str,
    /// The snapshot.
    pub wanted: Wanted<'a>,
    /// Take no snapshot of the present data.
    pub no_undo: bool,
    /// Do not ask for confirmation.
    pub yes: bool,
}

/// Starts or resumes the rollback. Returns the services that it covers; none if it was done before.
///
/// # Errors
/// It is impossible, not confirmed or unfinished, or the services do not start afterwards.
pub fn run(context: &Context<'_>, options: Options<'_>) -> Result<Vec<String>> {
    let (remote, pending) = coordinator(context)?;
    let (rollback, summary, is_new) = match pending {
        Some(rollback) => {
            let summary = resumption(&rollback, options)?;
            (rollback, summary, false)
        }
        None => {
            let interrupted = || "interrupted; nothing was changed".into();
            let Some((rollback, summary)) = session::run_part(plan(context, options), interrupted)?
            else {
                let name = options.name;
                output::say(&format!(
                    "{name} has already been returned to that snapshot; nothing was changed"
                ));
                return Ok(Vec::new());
            };
            (remote.call(&Request::CheckRollback(rollback.clone().into()))).map_err(|error| {
                CommandError::from(error).about("the rollback is not possible; nothing was changed")
            })?;
            (rollback, summary, true)
        }
    };
    let Rollback { target, before, .. } = &rollback;
    confirmation::ask(context.global, &summary, options.name, options.yes)?;
    claim::before_change(context.global)?;
    let (name, id) = (&target.name, target.id());
    history::note(
        context.global,
        format!("{name} rolled back with its data to snapshot {id}"),
    );
    let request = Request::RollBack(is_new.then(|| rollback.clone().into()));
    let result = remote.run(&request);
    if !matches!(result, Ok(ExitCode::SUCCESS)) {
        let error = result.err().unwrap_or_else(|| anyhow!("see above").into());
        return Err(
            (error.about(&format!("the rollback of {name} has not succeeded")))
                .hint("the same command resumes an unfinished rollback"),
        );
    }
    output::say(&format!("{name} is back at snapshot {id}."));
    if !before.volumes.is_empty() {
        let command = match target.cause {
            Cause::Update => format!("hive rollback --data {name} --undo"),
            Cause::Rollback(_) => before.command(),
        };
        output::say(&format!("`{command}` undoes this, for up to seven days."));
    }
    Ok(target.services.keys().cloned().collect())
}

/// Ends an unfinished rollback.
pub fn abort(context: &Context<'_>, name: &str, yes: bool) -> Result<()> {
    let (remote, pending) = coordinator(context)?;
    if !pending.is_some_and(|it| it.target.covers(name)) {
        return Err(anyhow!("{name} has no unfinished rollback").into());
    }
    let consequence =
        format!("{name} will start with its data as it is, which may be partly rolled back.");
    confirmation::ask(context.global, &consequence, name, yes)?;
    claim::before_change(context.global)?;
    history::note(context.global, format!("rollback of {name} aborted"));
    match remote.run(&Request::AbortRollback(name.into()))? {
        ExitCode::SUCCESS => Ok(()),
        _ => Err(anyhow!("the rollback of {name} has not ended; see above").into()),
    }
}

/// The first host that reaches the swarm, and the unfinished rollback. The repository host comes first, since it may
/// have one from before an upgrade.
fn coordinator(context: &Context<'_>) -> Result<(Remote, Option<Rollback>)> {
    let repository = own_repository(context.stage);
    let is_other = |host: &&Host| repository.is_none_or(|it| it.name != host.name);
    let managers = context
        .stage
        .hosts()
        .iter()
        .filter(|host| host.member() == Some(Member::Manager));
    let mut causes = Vec::new();
    for host in repository.into_iter().chain(managers.filter(is_other)) {
        let remote = Remote::new(&context.private, host);
        match remote.call(&Request::PendingRollback(())) {
            Ok(pending) => return Ok((remote, serde_json::from_slice(&pending.stdout)?)),
            Err(error) => causes.push(error.to_string().trim().to_owned()),
        }
    }
    let error = anyhow!(
        "no host can carry out a rollback; nothing was changed\n{}",
        causes.join("\n")
    );
    Err(CommandError::from(error).hint("see `hive status`"))
}

/// Refuses unless the options ask for the unfinished rollback.
fn resumption(Rollback { target, .. }: &Rollback, options: Options<'_>) -> Result<String> {
    let (name, id) = (&target.name, target.id());
    let is_wanted = match options.wanted {
        Wanted::LastUpdate => true,
        Wanted::Undo => target.cause != Cause::Update,
        Wanted::Id(wanted) => wanted == id,
    };
    if !is_wanted || !target.covers(options.name) {
        let error = anyhow!("the rollback of {name} to snapshot {id} is unfinished");
        return Err(CommandError::from(error).hint(format!(
            "resume it with `hive rollback --data {name}`, or end it with `hive rollback --data {name} --abort`"
        )));
    }
    Ok(format!(
        "The unfinished rollback of {name} to snapshot {id} will be resumed."
    ))
}

async fn plan(context: &Context<'_>, options: Options<'_>) -> Result<Option<(Rollback, String)>> {
    let cluster = Cluster::connect(&context.private, context.stage).await?;
    let history = call(&cluster, History::read).await?;
    let now = Timestamp::now().as_second();
    let running = call(&cluster, checkpoints::definitions).await?;
    let Some(target) = history.choose(options.name, options.wanted, &running, now)? else {
        return Ok(None);
    };
    let mut target = history.with_later_services(target);
    // A definition may be older than its pin.
    for (name, spec) in &mut target.services {
        let host = running
            .get(name)
            .and_then(|it| local_data::Service::of(it).data_host);
        if let Some((spec, host)) = spec.as_mut().zip(host)
            && local_data::Service::of(spec).data_host.is_none()
        {
            local_data::pin(spec, &host);
        }
    }
    let mut connected = Connected::to_all(&cluster, "its images are not checked").await;
    check(&target, &connected.actual(false).await?)?;
    let mut before = history.before_rollback(&target, &running, now);
    if options.no_undo {
        before.volumes.clear();
    }
    let mut warnings = Vec::from_iter(history.updated_since(&target).iter().map(|name| {
        format!("service {name} was updated later and keeps its definition, but uses this data")
    }));
    'images: for image in BTreeSet::from_iter(target.images()) {
        for docker in connected.engines.values() {
            if docker.inspect_image(image).await.is_ok() {
                continue 'images;
            }
        }
        warnings.push(format!(
            "no host has {image}; its service starts only if the registry still has it"
        ));
    }
    let summary = summary(&target, &running, &warnings, options.no_undo, now);
    Ok(Some((Rollback { target, before }, summary)))
}

/// Refuses definitions that the swarm would refuse once the services are stopped.
fn check(target: &Checkpoint, actual: &Actual) -> Result<()> {
    for (name, found) in &actual.services {
        if target.services.contains_key(name) && is_restoring(&found.spec.labels) {
            let error = anyhow!("service {name}: {RESTORING}");
            return Err(CommandError::from(error).hint(FINISH_RESTORE));
        }
    }
    let secrets = actual.secrets.values().map(|found| &found.id);
    let configs = actual.configs.values().map(|found| &found.id);
    let existing = secrets.chain(configs).chain(actual.network_names.keys());
    let existing = BTreeSet::from_iter(existing.map(String::as_str));
    let specs = target.services.values().flatten();
    let networks = specs.filter_map(|spec| spec["TaskTemplate"]["Networks"].as_array());
    let networks = networks.flatten().filter_map(|it| it["Target"].as_str());
    let needed = (target.grants().into_iter()).chain(networks.map(|id| (id, "a network")));
    let missing = needed.filter(|(id, _)| !existing.contains(id));
    let missing = Vec::from_iter(BTreeSet::from_iter(missing.map(|(_, name)| name)));
    if missing.is_empty() {
        return Ok(());
    }
    let error = anyhow!(
        "the definitions in snapshot {} use {}, which the swarm no longer has; nothing was changed",
        target.id(),
        missing.join(", ")
    );
    Err(CommandError::from(error).hint(
        "revert the site and run `hive apply`, then restore a backup with `hive backup restore`",
    ))
}

fn summary(
    target: &Checkpoint,
    running: &BTreeMap<String, Value>,
    warnings: &[String],
    no_undo: bool,
    now: i64,
) -> String {
    let time = crate::calendar::utc(target.time);
    let mut lines = vec![format!(
        "{} will return to snapshot {}, taken {} ago ({} {} UTC):",
        target.name,
        target.id(),
        target.age(now),
        time.date(),
        time.time()
    )];
    let image = |spec: &Value| {
        let image = spec["TaskTemplate"]["ContainerSpec"]["Image"].as_str();
        match image.unwrap_or_default().split_once("@sha256:") {
            Some((name, digest)) => format!("{name}@{digest:.12}"),
            None => image.unwrap_or_default().to_owned(),
        }
    };
    for (name, spec) in &target.services {
        let change = match (running.get(name), spec) {
            (None, None) => continue,
            (None, Some(_)) => "is created again".to_owned(),
            (Some(_), None) => "is removed".to_owned(),
            (Some(old), Some(new)) if image(old) != image(new) => {
                format!("{} → {}", image(old), image(new))
            }
            (Some(old), Some(new)) if old != new => "gets its earlier definition".to_owned(),
            (Some(_), Some(_)) => "restarts".to_owned(),
        };
        lines.push(format!("  service {name}: {change}"));
    }
    lines
        .extend((target.volumes.iter()).map(|(name, snapshots)| {
            format!("  volume {name}: {}", output::size(snapshots.bytes))
        }));
    let unsaved = target.unsaved().into_iter();
    lines.extend(unsaved.map(|name| format!("  ! {name} is not mirrored, and keeps its data")));
    lines.extend(warnings.iter().map(|warning| format!("  ! {warning}")));
    lines.push("All services that use these volumes stop meanwhile.".into());
    lines.push(format!(
        "EVERYTHING WRITTEN TO THEM SINCE THEN IS DISCARDED. This {} be undone.",
        if no_undo { "CANNOT" } else { "can" }
    ));
    lines.join("\n")
}
