//! The outcome of each backup, and the lock that serializes backups and restores.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hive_system::LockFile;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::job;
use super::journal;
use super::saving::coverage::{self, Survey};
use super::saving::schedule;
use super::storage::history::History;
use super::storage::offsite;
use crate::config::{Config, Policy};
use crate::error::{Result, fail, log};
use crate::files;
use crate::host::below;

/// The copy in memory takes precedence, so that a failure is recorded even if the disk is full.
const STATE_FILES: [&str; 2] = [
    "/run/hive/backups.json",
    "/var/lib/hive/repository/backups-v1.json",
];
const LOCK: &str = "/run/hive/backup.lock";
/// One night has been missed.
const OVERDUE: SignedDuration = SignedDuration::from_hours(36);

/// The state of one backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Health {
    /// The backup's name.
    pub name: String,
    /// When it last succeeded.
    pub last_success: Option<Timestamp>,
    /// Why the last attempt failed.
    pub error: Option<String>,
    /// Whether it is in progress.
    pub running: bool,
    /// Why the last file may be incomplete.
    pub warning: Option<String>,
    /// How its retention was cut short for lack of space.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cut_short: Option<String>,
    /// The last file without a warning.
    pub last_complete: Option<String>,
    /// When it was configured.
    pub since: Option<Timestamp>,
    /// When it is overdue under `hive_backup_schedule`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) deadline: Option<Timestamp>,
}

impl Health {
    pub(crate) fn is_overdue(&self, now: Timestamp) -> bool {
        let last = self.last_success.or(self.since);
        let default = last.and_then(|time| time.checked_add(OVERDUE).ok());
        self.deadline.or(default).is_some_and(|time| now > time)
    }

    /// A message for the operator if the backup failed, is overdue, has a warning or lacks history.
    pub fn problem(&self) -> Option<String> {
        let name = &self.name;
        if let Some(error) = &self.error {
            return Some(format!("backup {name} failed: {}", error.trim_end()));
        }
        let is_overdue = self.is_overdue(Timestamp::now());
        match (self.last_success, self.since) {
            (Some(last), _) if is_overdue => Some(format!(
                "backup {name} is overdue: it last succeeded at {last:.0}"
            )),
            (None, Some(since)) if is_overdue => Some(format!(
                "backup {name} is overdue: it has not run since it was configured at {since:.0}"
            )),
            _ => (self.warning.as_ref().or(self.cut_short.as_ref()))
                .map(|warning| format!("backup {name}: {warning}")),
        }
    }
}

type State = BTreeMap<String, Health>;

fn load(root: &Path, in_progress: bool) -> State {
    let stored = STATE_FILES
        .iter()
        .find_map(|path| files::read_json(&below(root, path)).ok()?);
    let mut state: State = stored.unwrap_or_default();
    for health in state
        .values_mut()
        .filter(|health| health.running && !in_progress)
    {
        health.running = false;
        health.error = Some("it was interrupted".into());
    }
    state
}

/// Whether a backup or restore is in progress.
pub(super) fn is_locked(root: &Path) -> bool {
    LockFile::open(below(root, LOCK)).is_ok_and(|lock| lock.try_lock_shared().is_err())
}

/// The state of all nightly backups.
pub(crate) fn health(root: &Path) -> Vec<Health> {
    let config = match Config::effective(root) {
        Ok(config) => config,
        Err(error) => {
            return vec![Health {
                name: "configuration".into(),
                error: Some(error.to_string()),
                ..Health::default()
            }];
        }
    };
    let mut state = load(root, is_locked(root));
    let jobs = job::all(root, &config)
        .into_iter()
        .filter(job::Job::has_nightly_work);
    let history = History::load(&History::path(root));
    let cut_short = |job: &job::Job| match history.missing(&job.script) {
        0 => None,
        count => Some(format!(
            "its retention was cut short: making space removed {count} of its files; raise hive_backup_max_megabytes or keep fewer, then run `hive backup accept -l {}`",
            job.target()
        )),
    };
    let names = jobs
        .map(|job| {
            (
                cut_short(&job),
                job.script.name,
                schedule::pause(&job.source),
            )
        })
        .chain(
            config
                .restic
                .map(|_| (None, offsite::NAME.to_owned(), SignedDuration::ZERO)),
        );
    let (mut survey, policy) = (Survey::load(root), Policy::load(root).unwrap_or_default());
    let describe = |(cut_short, name, pause): (Option<String>, String, SignedDuration)| {
        let (stored, since) = (
            state.remove(&name).unwrap_or_default(),
            survey.since.remove(&name),
        );
        let last = stored
            .last_success
            .and_then(|time| time.checked_add(pause).ok());
        let scheduled = policy.schedule.as_ref().zip(last.or(since));
        Health {
            deadline: scheduled.and_then(|(times, last)| schedule::deadline(times, last)),
            cut_short,
            since,
            name,
            ..stored
        }
    };
    names.map(describe).collect()
}

/// The files to fall back on while newer ones have warnings.
pub(super) fn last_complete_files(root: &Path) -> impl Iterator<Item = String> + use<> {
    load(root, true)
        .into_values()
        .filter_map(|health| health.last_complete)
}

/// Problems with backups, restores and alerts, for the status of the host whose files are below `root`.
pub fn notices(root: &Path) -> Vec<String> {
    let mut notices = match journal::unfinished(root) {
        Ok(entries) => entries.iter().map(journal::Entry::message).collect(),
        Err(error) => vec![error.to_string()],
    };
    for problem in health(root).iter().filter_map(Health::problem) {
        notices.push(match problem.contains("`hive backup ") {
            true => problem,
            false => format!("{problem}; retry with `hive backup run`"),
        });
    }
    notices.extend(
        Config::effective(root)
            .iter()
            .flat_map(|config| coverage::notices(root, config)),
    );
    notices.extend(crate::alerts::notices(root));
    notices
}

/// Exclusive access to the backups.
pub(super) struct Lock {
    root: PathBuf,
    state: State,
    _file: LockFile,
}

impl Lock {
    pub fn acquire(root: &Path) -> Result<Self> {
        fs::create_dir_all(below(root, "/run/hive"))?;
        let file = LockFile::create(below(root, LOCK))?;
        // Readers of the state hold the lock briefly.
        for _ in 0..20 {
            if file.try_lock().is_ok() {
                let lock = Self {
                    root: root.to_owned(),
                    state: load(root, false),
                    _file: file,
                };
                lock.save();
                return Ok(lock);
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        fail!("another backup or restore is in progress; try again when it has finished");
    }

    pub fn begin(&mut self, name: &str) {
        let health = self.state.entry(name.to_owned()).or_default();
        health.name = name.to_owned();
        health.running = true;
        self.save();
    }

    pub fn saved(&mut self, name: &str, file: String, warning: Option<String>) {
        if warning.is_none() {
            self.state.entry(name.to_owned()).or_default().last_complete = Some(file);
        }
        self.set_warning(name, warning);
    }

    pub fn set_warning(&mut self, name: &str, warning: Option<String>) {
        if let Some(warning) = &warning {
            log(format_args!("warning: backup {name}: {warning}"));
        }
        self.state.entry(name.to_owned()).or_default().warning = warning;
        self.save();
    }

    /// Whether the last attempt succeeded, less than `age` ago.
    pub fn is_recent(&self, name: &str, age: SignedDuration) -> bool {
        let health = self.state.get(name).filter(|health| health.error.is_none());
        let last = health.and_then(|health| health.last_success);
        last.is_some_and(|time| Timestamp::now().duration_since(time).abs() < age)
    }

    /// Returns whether it succeeded.
    pub fn end(&mut self, name: &str, outcome: &Result) -> bool {
        let health = self.state.entry(name.to_owned()).or_default();
        health.running = false;
        health.error = outcome
            .as_ref()
            .err()
            .map(|error| error.to_string().replace(char::is_control, " "));
        match outcome {
            Ok(()) => health.last_success = Some(Timestamp::now()),
            Err(error) => log(format_args!("backup {name} failed: {error}")),
        }
        self.save();
        outcome.is_ok()
    }

    pub fn has_warning(&self, name: &str) -> bool {
        self.state
            .get(name)
            .is_some_and(|health| health.warning.is_some())
    }

    pub fn accept(&mut self, name: &str, file: &str) {
        if let Some(health) = self.state.get_mut(name) {
            (health.warning, health.last_complete) = (None, Some(file.to_owned()));
        }
        self.save();
    }

    pub fn rename(&mut self, from: &str, to: &str) {
        if let Some(mut health) = self.state.remove(from) {
            health.name = to.to_owned();
            health.last_complete = health
                .last_complete
                .map(|file| file.replacen(&format!("backup-{from}"), &format!("backup-{to}"), 1));
            self.state.insert(to.to_owned(), health);
        }
        self.save();
    }

    fn save(&self) {
        let save = |path| {
            files::write(
                &below(&self.root, path),
                0o600,
                &serde_json::to_vec(&self.state)?,
            )
        };
        for path in STATE_FILES {
            save(path).unwrap_or_else(log);
        }
    }
}
