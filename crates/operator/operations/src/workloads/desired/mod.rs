//! What a stage's files want of its swarm. Everything is read and judged here, before any host is
//! asked for anything.

pub(crate) mod contents;
pub mod generated;
mod stacks;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use bollard::auth::DockerCredentials;
use hive_access::jobs::Job;
use hive_deploy::desired::Desired;
use hive_deploy::from_site;
use hive_deploy::from_site::mirrored::{self, Reach};
use hive_inventory::image::DrbdModule;
use hive_site::service::model::{Services, VolumeKind};
use hive_site::service::{Kept, Reading};
use hive_site::{Evaluation, Stage};

use super::deployment::first_mount;
use crate::error::{Bug, CommandError, Result, Usage};
use crate::output;
use crate::site::phase_context::Context;
use crate::site::{credentials, outside, secrets};
use crate::workloads::hive_wide;

/// What the files are read for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A plan that is only shown: nothing is written down.
    Look,
    /// Something is made: new numbers are kept, and the key of the secrets is created.
    Make,
    /// Something is removed, or has nothing to do with secrets: nobody asks what they hold.
    WithoutContents,
    /// As that, and new numbers are kept.
    Numbers,
}

/// What a stage's files want.
pub struct Wanted {
    /// As the files say it.
    pub services: Services,
    /// As the swarm is told.
    pub desired: Desired,
    /// Logins by registry.
    pub credentials: BTreeMap<String, DockerCredentials>,
    /// The generated values in `desired` that a deployment has yet to store.
    pub unstored: generated::Unstored,
}

impl Wanted {
    /// Leaves of the volumes only some.
    pub fn limit_volumes(&mut self, keep: impl Fn(&String) -> bool) {
        self.desired.volumes.retain(|volume| keep(&volume.name));
        self.services.volumes.retain(|name, _| keep(name));
    }
}

/// Reads what the stage wants.
///
/// # Errors
/// The files have mistakes, or a secret's content can't be had.
pub fn of(context: &Context<'_>, purpose: Purpose) -> Result<Wanted> {
    let (reading, evaluation, registry) = reading(context, purpose)?;
    // `hive apply` reads the site for its plan, and again for each phase.
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let warnings = reading.warnings.iter().map(ToString::to_string);
    for warning in warnings.chain(stacks::exposures(context, &evaluation, purpose)?) {
        if PRINTED
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(warning.clone())
        {
            output::say(warning.trim_end());
        }
    }
    convert(context, reading, &evaluation, &registry, purpose)
}

/// The second half of [`of`], which prints no warnings about the files.
pub(crate) fn convert(
    context: &Context<'_>,
    reading: Reading,
    evaluation: &Evaluation,
    registry: &str,
    purpose: Purpose,
) -> Result<Wanted> {
    let credentials = credentials::for_services(context, evaluation, registry)?;
    let mut unstored = generated::Unstored::default();
    let contents = contents::of(context, &reading, purpose, &mut unstored)?;
    let declarations = context.folder.site.declarations(evaluation)?;
    let objects = stacks::objects(context, &declarations.stacks, evaluation, purpose)?;
    let mut desired = from_site::desired(&reading.services, &contents, &objects)
        .map_err(|error| Bug(format!("cannot convert the service definitions: {error}")))?;
    first_mount::keep_owners(&mut desired, &declarations.owners);
    if !context.options.destroy {
        crate::workloads::release::check_kept(context, &desired.services)?;
    }
    if matches!(purpose, Purpose::Look | Purpose::Make) {
        secrets::supply(context, &mut desired, "")?;
        credentials::label(
            context,
            &mut desired.services,
            &credentials,
            purpose == Purpose::Make,
        );
    }
    let is_mirrored = |name: &str| {
        let volume = reading.services.volumes.get(name);
        volume.is_some_and(|volume| matches!(volume.kind, VolumeKind::Drbd { .. }))
    };
    if hive_runner::copy::is_restored(&context.folder.root) {
        remove_schedules(&mut desired)?;
    }
    mirrored::complete(&mut desired, is_mirrored, reach(context.stage));
    Ok(Wanted {
        services: reading.services,
        desired,
        credentials,
        unstored,
    })
}

/// Leaves the jobs to `hive job run`.
fn remove_schedules(desired: &mut Desired) -> Result<()> {
    for labels in (desired.services.iter_mut()).flat_map(|service| &mut service.spec.labels) {
        let own = BTreeMap::from_iter(labels.clone());
        for name in Job::names(&own) {
            if let Some(mut job) = Job::read(&own, name)? {
                job.schedule = None;
                labels.extend(job.labels(name));
            }
        }
    }
    Ok(())
}

/// The owners of the stage's declared volumes.
pub(crate) fn owners(context: &Context<'_>) -> Result<first_mount::Owners> {
    let site = &context.folder.site;
    Ok(site
        .declarations(&outside::evaluation(site, &context.variables)?)?
        .owners)
}

/// The services, with only the attributes that machines and firewalls depend on.
pub fn for_infrastructure(context: &Context<'_>) -> Result<Services> {
    let site = &context.folder.site;
    let evaluation = outside::evaluation(site, &context.variables)?;
    let hive = hive_wide::of(context, &evaluation)?;
    Ok(site.services_for_infrastructure(context.stage, &evaluation, &hive)?)
}

/// Where the stage's mirrored volumes can be used.
pub fn reach(stage: &Stage) -> Reach {
    match stage.drbd.module {
        DrbdModule::Kernel => Reach::WithCopies,
        DrbdModule::Deb | DrbdModule::Linbit => Reach::Everywhere,
    }
}

/// The services as written, the evaluation behind them, and the site registry's address.
pub(crate) fn reading(
    context: &Context<'_>,
    purpose: Purpose,
) -> Result<(Reading, Evaluation, String)> {
    let site = &context.folder.site;
    let read = |evaluation: Evaluation| {
        let mut hive = hive_wide::of(context, &evaluation)?;
        crate::workloads::images::redirect(context, &mut hive)?;
        let none = || Bug(format!("stage {} no longer exists", context.stage.name));
        let reading = site.services(&evaluation, &hive).ok_or_else(none)??;
        Ok::<_, CommandError>((reading, evaluation, hive.registry))
    };
    if !matches!(purpose, Purpose::Make | Purpose::Numbers) {
        return read(outside::evaluation(site, &context.variables)?);
    }
    let outside = outside::of(&context.variables)?;
    context.variables.clone().update_maps(|maps| {
        let kept = Kept {
            device_ids: maps.devices.clone(),
            published_ports: maps.ports.clone(),
        };
        let injected = outside.injected.with_kept(kept);
        let all = read(site.evaluate(context.stage.name, outside.surroundings, injected))?;
        maps.devices = all.0.kept.device_ids.clone();
        maps.ports = all.0.kept.published_ports.clone();
        Ok(all)
    })
}

/// The names of `-l`, all of which have to be known; `None` when nobody named any.
pub fn limited<'n>(
    context: &Context<'_>,
    kind: &str,
    known: impl Iterator<Item = &'n String>,
) -> Result<Option<BTreeSet<String>>> {
    let limit = &context.options.limit;
    if limit.is_empty() {
        return Ok(None);
    }
    let known: Vec<&str> = known.map(String::as_str).collect();
    if let Some(name) = limit.iter().find(|name| !known.contains(&name.as_str())) {
        let stage = context.stage.name;
        let has = match known.as_slice() {
            [] => "it has none".to_owned(),
            names => format!("it has {}", names.join(", ")),
        };
        let unknown = format!("stage {stage} has no {kind} `{name}`; {has}");
        return Err(Usage(unknown).into());
    }
    Ok(Some(limit.iter().cloned().collect()))
}
