//! What the names in the backup directory do not show. It is kept with the host's state, since hived's status must
//! not wait for that directory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use jiff::civil::DateTime;
use serde::{Deserialize, Serialize};

use super::catalog::{self, Catalog};
use super::retention::Rule;
use crate::config::Script;
use crate::error::{Result, log};
use crate::files;
use crate::host::below;

const HISTORY: &str = "/var/lib/hive/repository/history-v1.json";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// The backups that were made before the clock was last set back, oldest first.
    pub earlier: Vec<String>,
    /// The backups that were removed to make space, for as long as their retention would have kept them.
    pub displaced: BTreeSet<String>,
}

impl History {
    pub fn path(root: &Path) -> PathBuf {
        below(root, HISTORY)
    }

    /// A file that cannot be read must not prevent backups or restores.
    pub fn load(path: &Path) -> Self {
        let stored = files::read_json(path).map_err(log);
        stored.ok().flatten().unwrap_or_default()
    }

    pub fn update<T>(path: &Path, change: impl FnOnce(&mut Self) -> T) -> Result<T> {
        let before = Self::load(path);
        let mut history = before.clone();
        let outcome = change(&mut history);
        if history != before {
            files::write(path, 0o600, &serde_json::to_vec(&history)?)?;
        }
        Ok(outcome)
    }

    /// The catalog as it would be if space had sufficed.
    fn complete(&self, catalog: &Catalog) -> Catalog {
        let names = catalog.all().chain(&self.displaced);
        Catalog::new(names, BTreeMap::new(), &self.earlier)
    }

    /// The time for the names of these scripts' next files. If the clock was set back, it records the order so far.
    pub fn next_time(&mut self, catalog: &Catalog, scripts: &[&Script], now: DateTime) -> DateTime {
        let complete = self.complete(catalog);
        if complete.is_ahead_of(now) {
            self.earlier = complete.all().cloned().collect();
        }
        // A name must not be used again while it has a position.
        let names = complete.all().chain(&self.earlier);
        Catalog::new(names, BTreeMap::new(), &self.earlier).next_time(scripts, now)
    }

    /// Forgets the script's displaced backups that would have expired by now.
    pub fn expire(&mut self, catalog: &Catalog, script: &Script, rule: Rule) {
        if rule == Rule::Unlimited {
            self.accept(script);
        }
        for file in self.complete(catalog).expired(script, rule) {
            self.displaced.remove(&file);
        }
    }

    /// The number of backups that the script's retention lacks.
    pub fn missing(&self, script: &Script) -> usize {
        let is_its = |file: &&String| catalog::time_of(script, file).is_some();
        self.displaced.iter().filter(is_its).count()
    }

    /// Stops reporting the script's displaced backups. Returns whether it has any.
    pub fn accept(&mut self, script: &Script) -> bool {
        let has_any = self.missing(script) > 0;
        (self.displaced).retain(|file| catalog::time_of(script, file).is_none());
        has_any
    }

    pub fn rename(&mut self, from: &Script, to: &Script) {
        let rename = |file: &String| match catalog::time_of(from, file) {
            Some(time) => catalog::dated_name(to, time),
            None => file.clone(),
        };
        self.earlier = self.earlier.iter().map(rename).collect();
        self.displaced = self.displaced.iter().map(rename).collect();
    }
}
