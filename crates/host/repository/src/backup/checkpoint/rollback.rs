//! Returns services and their volumes to a checkpoint, as a restore with one step for each volume.
//!
//! Once the services have stopped, their state becomes a checkpoint itself, which is the undo. The definitions are
//! replaced next, and then the data. The journal keeps the services stopped until all of it is written.

use std::collections::BTreeMap;

use hive_access::Engine;
use hive_access::checkpoints::{self, Checkpoint, Response};
use hive_inventory::checkpoints::CONFIG_LABEL;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::instant;
use crate::agent::client::Stream;
use crate::agent::{may_control, operations};
use crate::backup::job::Job;
use crate::backup::restoring::apply::Restore;
use crate::backup::restoring::journal::{Entry, Journal, Progress};
use crate::backup::restoring::step::Kind;
use crate::backup::restoring::undo::{self, Action};
use crate::backup::saving::pool::CRITICAL_USAGE;
use crate::backup::services::{self, Swarm};
use crate::backup::{RestoreOptions, RestoreStep, declared, volume};
use crate::error::{Context as _, Result, fail, log};
use crate::host::{DOCKER_SOCKET, Host};
use crate::report::Stage;

/// A rollback of definitions and data.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rollback {
    /// What to return to.
    pub target: Checkpoint,
    /// What it replaces. It has no volumes if the rollback cannot be undone.
    pub before: Checkpoint,
}

impl Rollback {
    /// A rollback from `before` to `target`.
    pub fn new(target: Checkpoint, before: Checkpoint) -> Self {
        Self { target, before }
    }

    fn steps(&self, host: &Host) -> Result<Vec<RestoreStep>> {
        let (config, target) = (host.config()?, &self.target);
        let (id, name) = (&target.id(), &target.name);
        let kind = Kind::Rollback { id, name };
        let step = |name: &String| RestoreStep::new(&Job::volume(&config, name), kind);
        Ok(target.volumes.keys().map(step).collect())
    }
}

/// A change in the swarm, which the repository host has a manager's agent make.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// With whether it is finished.
    Store(Box<Checkpoint>, bool),
    Define(BTreeMap<String, Option<Value>>),
}

impl Change {
    pub fn apply(&self, host: &Host) -> Result {
        let engine = Engine(host.path(DOCKER_SOCKET));
        match self {
            Self::Store(checkpoint, is_finished) => {
                let mut checkpoint = checkpoint.clone();
                checkpoint.is_finished = *is_finished;
                checkpoints::store(&engine, &checkpoint).context("recording the rollback")
            }
            Self::Define(services) => services.iter().try_for_each(|(name, spec)| {
                checkpoints::define(&engine, name, spec.as_ref())
                    .context(format_args!("restoring the definition of {name}"))
            }),
        }
    }

    fn send(self, host: &Host, stage: &Stage) -> Result {
        operations::change(host, manager(stage)?, self)
    }
}

fn manager(stage: &Stage) -> Result<&hive_inventory::seed::Peer> {
    let mut trusted = stage.reports().filter(|(peer, _)| may_control(peer));
    match trusted.find(|(_, report)| report.services.is_some()) {
        Some((peer, _)) => Ok(peer),
        None => fail!(
            "no manager has quorum (see `hive status`){}",
            stage.unreachable()
        ),
    }
}

/// The ways to end this entry, if it belongs to a rollback.
pub(crate) fn message(entry: &Entry) -> Option<String> {
    let RestoreStep { target, file, .. } = &entry.step;
    let Kind::Rollback { name, .. } = entry.step.kind() else {
        return None;
    };
    let first = entry.first_step();
    Some(format!(
        "the rollback of {target} to {file} is unfinished; {first}resume it with `hive rollback --data {name}`, or keep the data as it is, with the definitions from before the rollback, with `hive backup restore --abort -l {target}`"
    ))
}

/// The rollback that is running, or that was interrupted.
pub(crate) fn pending(journal: &Journal) -> Option<&Rollback> {
    let has_steps = journal.entries.iter().any(|it| it.step.is_rollback());
    journal.rollback.as_ref().filter(|_| has_steps)
}

pub(crate) fn recorded(journal: &Journal) -> Result<&Rollback> {
    match &journal.rollback {
        Some(rollback) => Ok(rollback),
        None => fail!(
            "an older image has discarded the record of the rollback; run `hive backup restore --abort`, and start it again"
        ),
    }
}

/// Fails unless the rollback can be carried out. It changes nothing.
pub(crate) fn check(host: &Host, stage: &Stage, rollback: &Rollback) -> Result {
    manager(stage)?;
    let volumes = &rollback.target.volumes;
    for name in volumes.keys() {
        volume::current_replica(stage, name)?;
        open(host, &rollback.target, name, Action::Check)?;
    }
    // The target keeps its blocks while the files are written again, so even a rollback without an undo needs space.
    let needed = volumes.iter().map(|(name, it)| (name.clone(), it.bytes));
    undo::check_limit(stage, needed.clone(), CRITICAL_USAGE)?;
    match rollback.before.volumes.is_empty() {
        true => Ok(()),
        false => undo::check_space(stage, needed),
    }
}

/// Reads a volume's snapshot from any host that still has it, preferably from this one.
fn open(host: &Host, target: &Checkpoint, name: &str, action: Action) -> Result<Stream> {
    let hosts = target
        .volumes
        .get(name)
        .iter()
        .fold(&[][..], |_, it| &it.hosts);
    let mut hosts = Vec::from_iter(hosts);
    hosts.sort_by_key(|other| **other != host.me.host);
    let (id, mut causes) = (target.id(), Vec::new());
    for other in hosts {
        match host.peers.iter().find(|peer| peer.host == *other) {
            None => causes.push(format!("{other} has left the stage")),
            Some(peer) => match operations::checkpoint(host, peer, name, &id, action) {
                Ok(stream) => return Ok(stream),
                Err(error) => causes.push(error.to_string()),
            },
        }
    }
    fail!(
        "no host can read snapshot {id} of volume {name} ({}); start a host that is off, or restore a file of `hive backup list` with `hive backup restore --file`",
        causes.join("; ")
    )
}

/// A volume's files in the rollback's target, after the list of shared blocks.
pub(crate) fn archive(host: &Host, journal: &Journal, name: &str) -> Result<Stream> {
    let target = &recorded(journal)?.target;
    open(host, target, name, Action::ArchiveWithClones)
}

/// Starts a rollback.
pub(crate) fn start(host: &Host, rollback: Rollback) -> Result {
    let steps = rollback.steps(host)?;
    let mut restore = Restore::open(host, &steps)?;
    let is_related = |it: &&Entry| it.step.is_rollback() || steps.iter().any(|step| it.is_of(step));
    if let Some(entry) = restore.journal.entries.iter().find(is_related) {
        fail!("{}", entry.message());
    }
    // An interrupted command may have left a rollback running, which has ended since this one was planned.
    let stage = declared::gather(host);
    let name = format!("{CONFIG_LABEL}.{}", rollback.before.id());
    let configs = Swarm::manager(host, &stage)?.args(["config", "ls", "--format={{.Name}}"]);
    if configs.text()?.lines().any(|line| line == name) {
        fail!("another rollback has ended meanwhile; run the command again");
    }
    check(host, &stage, &rollback).context("nothing was changed")?;
    restore.journal.rollback = Some(rollback);
    let options = RestoreOptions {
        no_undo: true,
        make_latest: false,
    };
    restore.record(options)?;
    restore.complete()
}

/// Completes the pending rollback.
pub(crate) fn resume(host: &Host) -> Result {
    let entries = Journal::load(&host.root)?.entries.into_iter();
    let steps = Vec::from_iter(
        entries
            .map(|entry| entry.step)
            .filter(RestoreStep::is_rollback),
    );
    let mut restore = Restore::open(host, &steps)?;
    if pending(&restore.journal).is_none() {
        fail!("the rollback has ended meanwhile; run the command again");
    }
    restore.record(RestoreOptions::default())?;
    restore.complete()
}

/// Takes the undo and replaces the definitions, once the services have stopped.
pub(crate) fn begin(host: &Host, restore: &mut Restore<'_>) -> Result {
    let (mut rollback, stage) = (recorded(&restore.journal)?.clone(), declared::gather(host));
    let mut own =
        Vec::from_iter((restore.journal.entries.iter_mut()).filter(|it| it.step.is_rollback()));
    if own.iter().all(|it| it.progress == Progress::Planned) {
        // The snapshots could expire until the journal had these volumes.
        for name in rollback.target.volumes.keys() {
            open(host, &rollback.target, name, Action::Check)?;
        }
        if !rollback.before.volumes.is_empty() {
            let failed = "taking the snapshot for an undo, which --no-undo leaves out";
            match instant::take(host, &stage, &rollback.before.request()).context(failed)? {
                Response::Taken(volumes) => rollback.before.volumes = volumes,
                Response::Unsupported(cause) => fail!("{failed}: {cause}"),
            }
            // A volume that is not mounted has no known usage.
            for (name, own) in &mut rollback.before.volumes {
                let earlier = rollback.target.volumes.get(name);
                own.bytes = own.bytes.max(earlier.map_or(0, |it| it.bytes));
            }
        }
        own.iter_mut()
            .for_each(|it| it.progress = Progress::Writing);
        restore.changed = true;
    }
    let stopped = stopped_definitions(&mut restore.journal, &rollback.target);
    let before = Box::new(rollback.before.clone());
    restore.journal.rollback = Some(rollback);
    restore.save()?;
    Change::Store(before, false).send(host, &stage)?;
    log("restoring the definitions");
    Change::Define(stopped).send(host, &stage)
}

/// The definitions of a checkpoint without tasks. The journal gets the scales with which they are to start.
fn stopped_definitions(
    journal: &mut Journal,
    checkpoint: &Checkpoint,
) -> BTreeMap<String, Option<Value>> {
    let mut stopped = checkpoint.services.clone();
    for (name, spec) in &mut stopped {
        let scale = spec.as_mut().map(services::stop_specification);
        (journal.stopped).extend(scale.map(|scale| (name.clone(), scale)));
    }
    stopped
}

/// Puts the definitions back if a rollback ends before all its data is written: old code must not start on migrated data.
pub(crate) fn abandon(host: &Host, stage: &Stage, restore: &mut Restore<'_>) -> Result {
    let mut own = restore
        .indices()
        .into_iter()
        .map(|index| &restore.journal.entries[index]);
    let is_partial = own.any(|it| it.step.is_rollback() && it.progress == Progress::Writing);
    let Some(rollback) = restore.journal.rollback.clone().filter(|_| is_partial) else {
        return Ok(());
    };
    let stopped = stopped_definitions(&mut restore.journal, &rollback.before);
    restore.save()?;
    log("restoring the definitions from before the rollback");
    Change::Define(stopped).send(host, stage)
}

/// Records that all data is written.
pub(crate) fn finish(host: &Host, journal: &Journal) -> Result {
    journal.rollback.as_ref().map_or(Ok(()), |rollback| {
        Change::Store(rollback.before.clone().into(), true).send(host, &Stage::gather(host))
    })
}
