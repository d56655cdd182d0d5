//! Layers on the state partition. Each is one file of two JSON lines: its summary, then its changes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::path::{Path, PathBuf};

use hive_system::atomic::{self, Durability};
use serde::{Deserialize, Serialize};

use crate::entry::{self, Entry, Tree, optional};
use crate::{Name, Summary};

const VERSION: u32 = 1;

/// `None` is an absent entry.
#[derive(Serialize, Deserialize)]
struct Change {
    original: Option<Entry>,
    current: Option<Entry>,
}

type Changes = BTreeMap<String, Change>;

/// The layers of a host. Methods fail if a file cannot be read or written.
#[derive(Debug, Clone)]
pub struct Store {
    root: PathBuf,
}

impl Store {
    /// The store of the system mounted at `root`.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into() }
    }

    fn etc(&self) -> PathBuf {
        self.root.join("etc")
    }

    fn file(&self, name: Name) -> PathBuf {
        self.root.join(format!("var/lib/hive/layers/{name}.jsonl"))
    }

    fn snapshot(&self, name: Name) -> PathBuf {
        self.root.join(format!("run/hive/layers/{name}.json"))
    }

    /// The stored layers. An unreadable one is listed as incomplete.
    pub fn list(&self) -> Vec<Summary> {
        let summary = |&name: &Name| match self.open(name) {
            Ok(layer) => layer.map(|(summary, _)| summary),
            Err(_) => Some(Summary {
                version: VERSION,
                name,
                revision: None,
                paths: Vec::new(),
            }),
        };
        Name::ALL.iter().filter_map(summary).collect()
    }

    /// Stores a layer of new text files, by path below `/etc`, for the next boot.
    pub fn create(
        &self,
        name: Name,
        revision: &str,
        files: &BTreeMap<String, String>,
    ) -> io::Result<()> {
        let etc = self.etc().metadata()?;
        let changes = files.iter().map(|(path, text)| {
            (
                path.clone(),
                Change {
                    original: None,
                    current: Some(Entry::text(text, &etc)),
                },
            )
        });
        self.save(name, Some(revision), &changes.collect())
    }

    /// Starts recording changes. The layer is incomplete until it is committed with a revision.
    pub fn begin(&self, name: Name) -> io::Result<()> {
        self.commit_interrupted()?;
        self.commit(name, None)?;
        replace(
            &self.snapshot(name),
            &serde_json::to_string(&entry::scan(&self.etc())?)?,
        )
    }

    /// Adds the changes since [`Self::begin`], if any, and sets the revision.
    pub fn commit(&self, name: Name, revision: Option<&str>) -> io::Result<()> {
        let mut changes = self.changes(name)?;
        if let Some(snapshot) = optional(fs::read(self.snapshot(name)))? {
            let before: Tree = serde_json::from_slice(&snapshot)?;
            let after = entry::scan(&self.etc())?;
            for path in BTreeSet::from_iter(before.keys().chain(after.keys())) {
                if before.get(path) != after.get(path) {
                    let original = changes
                        .remove(path)
                        .map_or(before.get(path).cloned(), |change| change.original);
                    changes.insert(
                        path.clone(),
                        Change {
                            original,
                            current: after.get(path).cloned(),
                        },
                    );
                }
            }
            changes.retain(|_, change| change.original != change.current);
        }
        self.save(name, revision, &changes)?;
        entry::remove(&self.snapshot(name))
    }

    fn commit_interrupted(&self) -> io::Result<()> {
        let mut open = Name::ALL
            .iter()
            .filter(|name| self.snapshot(**name).exists());
        open.try_for_each(|name| self.commit(*name, None))
    }

    /// Reverts the layer's changes and deletes it.
    pub fn reset(&self, name: Name) -> io::Result<()> {
        self.commit_interrupted()?;
        match self.changes(name) {
            // A damaged layer was not applied at boot, so there is nothing to revert.
            Err(error) if error.kind() == ErrorKind::InvalidData => {}
            changes => self.apply(&changes?, |change| change.original.as_ref())?,
        }
        let file = self.file(name);
        match optional(fs::remove_file(&file))? {
            Some(()) => sync_parent(&file),
            None => Ok(()),
        }
    }

    /// Applies all layers to a freshly built `/etc` and returns warnings. No error stops the boot.
    pub fn restore(&self) -> Vec<String> {
        let restore = |name: &Name| match self.restore_layer(*name) {
            Ok(dropped) if dropped.is_empty() => None,
            Ok(dropped) => Some(format!(
                "the {name} layer's changes to {} were discarded at boot because the originals changed",
                dropped.join(", ")
            )),
            Err(error) => Some(format!("cannot apply the {name} layer: {error}")),
        };
        Name::ALL.iter().filter_map(restore).collect()
    }

    /// Discards changes whose original differs now: an old copy of `/etc/hosts` or of the authorized
    /// keys must not hide what a new image or seed brings.
    fn restore_layer(&self, name: Name) -> io::Result<Vec<String>> {
        let (mut valid, mut dropped) = (Changes::new(), Vec::new());
        for (path, change) in self.changes(name)? {
            let found = entry::read(&self.etc().join(&path))?;
            // Some originals, such as resolv.conf, are created later in the boot.
            if found.is_none() || found == change.original || found == change.current {
                valid.insert(path, change);
            } else {
                dropped.push(format!("/etc/{path}"));
            }
        }
        self.apply(&valid, |change| change.current.as_ref())?;
        if !dropped.is_empty() {
            self.save(name, None, &valid)?;
        }
        Ok(dropped)
    }

    fn apply(&self, changes: &Changes, side: fn(&Change) -> Option<&Entry>) -> io::Result<()> {
        let removed = changes
            .iter()
            .rev()
            .filter(|(_, change)| side(change).is_none());
        let written = changes.iter().filter(|(_, change)| side(change).is_some());
        for (name, change) in removed.chain(written) {
            let path = self.etc().join(name);
            let result = side(change)
                .map_or_else(|| entry::remove(&path), |entry| entry::write(&path, entry));
            result
                .map_err(|error| io::Error::new(error.kind(), format!("/etc/{name}: {error}")))?;
        }
        Ok(())
    }

    fn open(&self, name: Name) -> io::Result<Option<(Summary, BufReader<File>)>> {
        let Some(file) = optional(File::open(self.file(name)))? else {
            return Ok(None);
        };
        let (mut reader, mut line) = (BufReader::new(file), String::new());
        reader.read_line(&mut line)?;
        match serde_json::from_str::<Summary>(&line) {
            Ok(summary) if summary.version == VERSION => Ok(Some((summary, reader))),
            _ => Err(damaged(name)),
        }
    }

    fn changes(&self, name: Name) -> io::Result<Changes> {
        let Some((_, reader)) = self.open(name)? else {
            return Ok(Changes::new());
        };
        serde_json::from_str(&io::read_to_string(reader)?).map_err(|_| damaged(name))
    }

    fn save(&self, name: Name, revision: Option<&str>, changes: &Changes) -> io::Result<()> {
        let summary = Summary {
            version: VERSION,
            name,
            revision: revision.map(str::to_owned),
            paths: changes.keys().cloned().collect(),
        };
        let text = format!(
            "{}\n{}\n",
            serde_json::to_string(&summary)?,
            serde_json::to_string(changes)?
        );
        replace(&self.file(name), &text)
    }
}

fn damaged(name: Name) -> io::Error {
    let message = format!(
        "the layer is damaged or from a newer release; `sudo hived layer reset {name}` deletes it"
    );
    io::Error::new(ErrorKind::InvalidData, message)
}

/// Replaces a private file atomically and durably.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let temporary = path.with_extension("new");
    atomic::replace(path, &temporary, 0o600, text.as_bytes(), Durability::Synced)
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.with_file_name(""))?.sync_all()
}

#[cfg(test)]
mod tests;
