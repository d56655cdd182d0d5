//! Choosing what to restore.

use serde::{Deserialize, Serialize};

use super::choice::{self, Candidates, Origin};
use crate::backup::job::{self, Job, Source};
use crate::backup::journal::step::{Kind, RestoreStep};
use crate::backup::journal::{Journal, Undo};
use crate::backup::saving::coverage::Survey;
use crate::backup::services::Swarm;
use crate::backup::sets::{self, Scope};
use crate::backup::stacks::Targets;
use crate::backup::storage::offsite;
use crate::backup::storage::store::Store;
use crate::error::{Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

/// What to restore.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Selection {
    /// The targets; all services if empty.
    pub targets: Vec<String>,
    /// One file to restore instead of the latest ones.
    pub file: Option<String>,
}

/// The unfinished restores of these targets, or of all.
pub(crate) fn unfinished(host: &Host, targets: &[String]) -> Result<Vec<RestoreStep>> {
    let entries = Journal::load(&host.root)?.entries;
    let steps = entries.into_iter().map(|entry| entry.step);
    Ok(steps
        .filter(|step| targets.is_empty() || targets.contains(&step.target))
        .collect())
}

/// The same, with those of the other volumes in their sets.
pub(crate) fn to_resume(host: &Host, targets: &[String], scope: Scope) -> Result<Vec<RestoreStep>> {
    let (store, journal) = (Store::open(host)?, Journal::load(&host.root)?);
    let key = |step: &RestoreStep| match step.kind() {
        _ if scope == Scope::Only => None,
        Kind::Undo => journal
            .undo
            .get(step.target.strip_prefix("volume:")?)?
            .set
            .clone(),
        Kind::Backup(file) => sets::key(&store, file),
        Kind::Import(_) | Kind::Rollback { .. } => None,
    };
    let (named, mut steps) = (unfinished(host, targets)?, unfinished(host, &[])?);
    let keys = Vec::from_iter(named.iter().filter_map(key));
    steps.retain(|step| named.contains(step) || key(step).is_some_and(|key| keys.contains(&key)));
    Ok(steps)
}

/// Omits imports, which need their source to resume. Fails with the ways to end one if nothing else is unfinished.
pub(crate) fn without_imports(host: &Host, steps: Vec<RestoreStep>) -> Result<Vec<RestoreStep>> {
    let (imports, restores): (Vec<_>, Vec<_>) = steps.into_iter().partition(RestoreStep::is_import);
    let entries = Journal::load(&host.root)?.entries;
    match entries.iter().find(|entry| imports.contains(&entry.step)) {
        Some(entry) if restores.is_empty() => fail!("{}", entry.message()),
        _ => Ok(restores),
    }
}

pub(crate) fn plan(host: &Host, selection: &Selection, scope: Scope) -> Result<Vec<RestoreStep>> {
    let Targets { all, implied } = Targets::expand(host, &selection.targets)?;
    let selection = &Selection {
        targets: all,
        file: selection.file.clone(),
    };
    let store = Store::open(host)?;
    if selection.file.is_none() {
        let steps = without_imports(host, to_resume(host, &selection.targets, scope)?)?;
        if !steps.is_empty() {
            log("resuming an unfinished restore with the same files");
            return Ok(with_ages(steps));
        }
        if offsite::holds_earlier_installation(host)? {
            fail!(
                "the off-site repository has the backups of an earlier installation, and those on this host may be empty; restore the former with `hive backup restore --offsite`, or name a local file with --file"
            );
        }
    }
    let catalog = store.catalog()?;
    let config = host
        .config()?
        .with_volumes_of(catalog.all().chain(&selection.file));
    // Without quorum, only the notes about related backups are missing.
    let services = Swarm::connect(host, &Stage::gather(host)).and_then(|swarm| swarm.services());
    let candidates = Candidates {
        catalog: &catalog,
        origin: Origin::Local,
        jobs: &job::all_with(&host.root, &config, &selection.targets)?,
        services: &match implied.is_empty() {
            true => services.unwrap_or_default(),
            false => services?,
        },
        implied: &implied,
    };
    let choice = candidates.choose(selection);
    choice.notes.iter().for_each(log);
    let mut steps = choice.steps;
    if steps.is_empty() {
        fail!(
            "no matching backup in {}; see `hive backup list`",
            store.directory.display()
        );
    }
    if scope == Scope::WholeSets {
        sets::complete(&config, &mut steps, |file| match store.has(file) {
            true => store.record(file),
            false => Ok(None),
        })?;
    }
    Ok(with_ages(steps))
}

/// Prints the age of each step's backup, which the CLI shows before it asks.
pub(crate) fn with_ages(steps: Vec<RestoreStep>) -> Vec<RestoreStep> {
    let now = jiff::Zoned::now().datetime();
    for step in steps
        .iter()
        .filter(|step| matches!(step.kind(), Kind::Backup(_)))
    {
        log(choice::age(step, now));
    }
    steps
}

/// Replaces each service and stack by those of its volumes that the last restore among them has changed.
fn undo_targets(host: &Host, journal: &Journal, given: &[String]) -> Result<Vec<String>> {
    let (mut targets, stacks) = (Vec::new(), Survey::load(&host.root).stacks);
    for name in given {
        let is_own = |(volume, undo): &(&String, &Undo)| {
            let members = stacks.get(name);
            undo.service.as_ref() == Some(name)
                || members.is_some_and(|all| all.contains(&job::volume_target(volume)))
        };
        let own = Vec::from_iter(journal.undo.iter().filter(is_own));
        let Some((_, last)) = own.iter().max_by_key(|(_, undo)| undo.time) else {
            targets.push(name.clone());
            continue;
        };
        let is_last = |undo: &Undo| {
            undo.run
                .map_or(undo.time == last.time, |_| undo.run == last.run)
        };
        let volumes = own.iter().filter(|(_, undo)| is_last(undo));
        targets.extend(volumes.map(|(volume, _)| job::volume_target(volume)));
    }
    Ok(targets)
}

/// The steps that return volumes to the snapshots from before their last restore.
pub(crate) fn plan_undo(host: &Host, targets: &[String], scope: Scope) -> Result<Vec<RestoreStep>> {
    let journal = Journal::load(&host.root)?;
    let targets = &Targets::expand(host, &undo_targets(host, &journal, targets)?)?.all;
    let known = Vec::from_iter(journal.undo.keys().map(|name| format!("volume:{name}")));
    let stage = crate::backup::declared::gather(host);
    let step = |job: &Job| {
        let undo = match &job.source {
            Source::Volume(name) => journal.undo.get(name),
            _ => None,
        };
        let Some(undo) = undo else {
            fail!(
                "{} has no snapshot from before a restore (snapshots: [{}]); restore another file with --file",
                job.target(),
                known.join(", ")
            );
        };
        let volume = job.target().replacen("volume:", "", 1);
        super::undo::check_exists(host, &stage, &journal, &[volume].into())?;
        log(format_args!(
            "{}: the snapshot on {} is from {:.0}",
            job.target(),
            undo.host,
            undo.time
        ));
        Ok(RestoreStep::new(job, Kind::Undo))
    };
    let set = |target: &String| {
        journal
            .undo
            .get(target.strip_prefix("volume:")?)?
            .set
            .as_ref()
    };
    let mut all = targets.to_vec();
    for other in known
        .iter()
        .filter(|other| scope == Scope::WholeSets && !targets.contains(other))
    {
        if let Some(named) = targets
            .iter()
            .find(|named| set(named).is_some() && set(named) == set(other))
        {
            sets::announce(other, named);
            all.push(other.clone());
        }
    }
    let jobs = job::select(&host.root, &host.config()?, &all)?;
    jobs.iter().map(step).collect()
}
