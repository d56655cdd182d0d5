//! The outcome of each backup, and the lock that serializes backups and restores.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::{job, offsite};
use crate::config::Config;
use crate::error::{Result, fail, log};
use crate::files;
use crate::host::{CONFIG, below};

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
}

impl Health {
    /// A message for the operator if the backup failed or is overdue.
    pub fn problem(&self) -> Option<String> {
        let name = &self.name;
        if let Some(error) = &self.error {
            return Some(format!("backup {name} failed: {}", error.trim_end()));
        }
        let last = self
            .last_success
            .filter(|last| Timestamp::now().duration_since(*last) > OVERDUE)?;
        Some(format!(
            "backup {name} is overdue: it last succeeded at {last:.0}"
        ))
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

/// The state of all nightly backups.
pub(crate) fn health(root: &Path) -> Vec<Health> {
    let config: Config = match files::read_json(&below(root, CONFIG)) {
        Ok(config) => config.unwrap_or_default(),
        Err(error) => {
            return vec![Health {
                name: "configuration".into(),
                error: Some(error.to_string()),
                ..Health::default()
            }];
        }
    };
    let lock = File::open(below(root, LOCK));
    let mut state = load(
        root,
        lock.as_ref()
            .is_ok_and(|lock| lock.try_lock_shared().is_err()),
    );
    let jobs = job::all(root, &config)
        .into_iter()
        .filter(job::Job::has_nightly_work);
    let names = jobs
        .map(|job| job.script.name)
        .chain(config.restic.map(|_| offsite::NAME.to_owned()));
    names
        .map(|name| {
            state.remove(&name).unwrap_or(Health {
                name,
                ..Health::default()
            })
        })
        .collect()
}

/// Failed and overdue backups, for the status of the host whose files are below `root`.
pub fn notices(root: &Path) -> Vec<String> {
    let problems = health(root)
        .into_iter()
        .filter_map(|health| health.problem());
    problems
        .map(|problem| format!("{problem}; retry with `hive backup run`"))
        .collect()
}

/// Exclusive access to the backups.
pub(super) struct Lock {
    root: PathBuf,
    state: State,
    _file: File,
}

impl Lock {
    pub fn acquire(root: &Path) -> Result<Self> {
        fs::create_dir_all(below(root, "/run/hive"))?;
        let file = File::create(below(root, LOCK))?;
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

    /// Runs a backup, records its outcome and returns whether it succeeded.
    pub fn record(&mut self, name: &str, work: impl FnOnce() -> Result) -> bool {
        let health = self.state.entry(name.to_owned()).or_default();
        health.name = name.to_owned();
        health.running = true;
        self.save();
        let outcome = work();
        let health = self.state.entry(name.to_owned()).or_default();
        health.running = false;
        health.error = outcome
            .as_ref()
            .err()
            .map(|error| error.to_string().replace(char::is_control, " "));
        match &outcome {
            Ok(()) => health.last_success = Some(Timestamp::now()),
            Err(error) => log(format_args!("backup {name} failed: {error}")),
        }
        self.save();
        outcome.is_ok()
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
