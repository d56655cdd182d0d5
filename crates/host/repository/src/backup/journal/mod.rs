//! The record of unfinished restores. Each change to services or data is recorded before it is made.

pub mod step;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use hive_snapshots::rollback::Rollback;
use hive_snapshots::services::Scale;
use hive_system::LockFile;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use self::step::{Kind, RestoreOptions, RestoreStep};
use super::place::Place;
use crate::backup::job::{Job, Source};
use crate::error::{Result, log};
use crate::files;
use crate::host::below;

const JOURNAL: &str = "/var/lib/hive/repository/restores-v1.json";
/// Locked while a restore runs.
const RUNNING: &str = "/run/hive/restore.lock";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Progress {
    /// The data is untouched.
    #[default]
    Planned,
    Writing,
    /// Only starting the services remains.
    Written,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Entry {
    pub step: RestoreStep,
    pub options: RestoreOptions,
    pub progress: Progress,
    /// `None` if it is restored in a running task or on this host.
    pub place: Option<Place>,
    /// The services that must not run meanwhile.
    pub services: BTreeSet<String>,
    /// The mirrored volumes that it may change.
    pub volumes: BTreeSet<String>,
    /// The last attempt found its volume too small.
    #[serde(default)]
    pub lacks_space: bool,
}

impl Entry {
    pub fn new(step: RestoreStep, options: RestoreOptions) -> Self {
        Self {
            step,
            options,
            progress: Progress::Planned,
            place: None,
            services: BTreeSet::new(),
            volumes: BTreeSet::new(),
            lacks_space: false,
        }
    }

    pub fn is_of(&self, step: &RestoreStep) -> bool {
        self.step.target == step.target && self.step.name == step.name
    }

    /// Whether a backup of `job` could capture half of this restore.
    pub fn blocks(&self, job: &Job) -> bool {
        self.step.target == job.target()
            || match &job.source {
                Source::Service(name) => self.services.contains(name),
                Source::Volume(name) => self.volumes.contains(name),
                Source::Registry | Source::Zabbix => false,
            }
    }

    /// What has to be done before it can resume, as the start of a sentence.
    pub fn first_step(&self) -> &'static str {
        match self.lacks_space {
            true => "it does not fit, so raise the volume's `size`, run `hive build-volumes` and ",
            false => "",
        }
    }

    pub fn message(&self) -> String {
        let RestoreStep { target, file, .. } = &self.step;
        match self.step.kind() {
            Kind::Import(options) => {
                let name = target.strip_prefix("volume:").unwrap_or(target);
                let alternative = match self.progress == Progress::Planned || self.options.no_undo {
                    true => "keep the data as it is with `hive backup restore --abort",
                    false => "return to the previous data with `hive backup restore --undo",
                };
                return format!(
                    "the import into volume {name} is unfinished; complete it with `hive volumes import {name} {options} --final`, or {alternative} -l {target}`"
                );
            }
            Kind::Rollback { name, .. } => {
                return format!(
                    "the rollback of {target} to {file} is unfinished; resume it with `hive rollback --data {name}`"
                );
            }
            Kind::Backup(_) | Kind::Undo => {}
        }
        let first = self.first_step();
        format!(
            "the restore of {target} from {file} is unfinished; {first}resume it with `hive backup restore -l {target}`, or keep the data as it is with `hive backup restore --abort -l {target}`"
        )
    }
}

/// A thin snapshot of a volume from before its last restore.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Undo {
    pub host: String,
    /// The other hosts that have it.
    #[serde(default)]
    pub standbys: Vec<String>,
    pub time: Timestamp,
    /// Equal for the volumes that were restored from one backup of their set.
    pub set: Option<String>,
    /// Equal for all snapshots of one restore.
    pub run: Option<Timestamp>,
    /// The service whose backup was restored into the volume.
    pub service: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Journal {
    pub entries: Vec<Entry>,
    /// The services to start again.
    pub stopped: BTreeMap<String, Scale>,
    /// By volume.
    pub undo: BTreeMap<String, Undo>,
    /// The restores that were ended with partly written data, until that is replaced or accepted.
    pub aborted: Vec<Entry>,
    /// What the entries of a rollback of release 0.5.0 share, until they move to the swarm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollback: Option<Rollback>,
}

impl Journal {
    /// Whether a backup of `job` would capture what an aborted restore left.
    pub fn is_incomplete(&self, job: &Job) -> bool {
        self.aborted.iter().any(|entry| entry.blocks(job))
    }

    /// Forgets the aborted restores whose data `written` has replaced.
    pub fn supersede(&mut self, written: &Entry) {
        let is_whole_volume = written.step.target.starts_with("volume:");
        self.aborted.retain(|entry| {
            let is_within = !entry.volumes.is_empty() && entry.volumes.is_subset(&written.volumes);
            !(entry.is_of(&written.step) || is_whole_volume && is_within)
        });
    }

    pub fn load(root: &Path) -> Result<Self> {
        Ok(files::read_json(&below(root, JOURNAL))?.unwrap_or_default())
    }

    pub fn save(&self, root: &Path) -> Result {
        files::write(&below(root, JOURNAL), 0o600, &serde_json::to_vec(self)?)
    }
}

/// Marks a restore as running until the result is dropped. Only the holder may change the journal.
pub fn mark_running(root: &Path) -> Result<LockFile> {
    let file = LockFile::create(below(root, RUNNING))?;
    if file.try_lock().is_err() {
        log("waiting for another restore or import");
        file.lock()?;
    }
    Ok(file)
}

/// The volumes of the restores that are running or unfinished, whose snapshots must not expire.
pub fn volumes(root: &Path) -> Result<BTreeSet<String>> {
    let entries = Journal::load(root)?.entries;
    Ok(entries.into_iter().flat_map(|it| it.volumes).collect())
}

/// The restores that failed or were interrupted.
pub fn unfinished(root: &Path) -> Result<Vec<Entry>> {
    let running = LockFile::open(below(root, RUNNING));
    match running.as_ref().is_ok_and(|f| f.try_lock_shared().is_err()) {
        true => Ok(Vec::new()),
        false => Ok(Journal::load(root)?.entries),
    }
}
