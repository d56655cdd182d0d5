//! A volume's restic repository in the backup directory.
//!
//! Each volume has its own, so its size is known, and a host that saves it sees no other volume. Like an archive, it
//! has no password. The backup lock excludes other writers, so any lock of restic's is stale.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use hive_system::{Failure, Program};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::gateway::files_in;
use crate::backup::job::Job;
use crate::backup::shell::stream;
use crate::backup::storage::offsite::CHECK_INTERVAL;
use crate::backup::storage::record::Snapshot;
use crate::backup::storage::store::Store;
use crate::config::validate_volume;
use crate::error::{Context as _, Error, Result, log};
use crate::files::{self, PARTIAL_SUFFIX};

pub const DIRECTORY: &str = "volumes";
const MAX_PACK_BYTES: u64 = 32 << 20;
const STATE: &str = "hive.json";
/// restic saves a copy of each pack that it repairs.
const DAMAGED_PACKS: &str = "damaged";

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct State {
    checked: Option<Timestamp>,
    /// Snapshots may lack data until a backup has read all files again.
    damaged: bool,
    /// Some data may belong to no snapshot.
    needs_prune: bool,
    /// The last prune left no unused data, where restic's default leaves up to 5%.
    is_compact: bool,
}

pub struct Repository<'a> {
    store: &'a Store,
    pub volume: String,
    pub path: PathBuf,
}

/// Calls `visit` for each file below a directory that may be absent.
fn walk(directory: &Path, visit: &mut dyn FnMut(&Path, u64)) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => walk(&entry.path(), visit),
            Ok(metadata) => visit(&entry.path(), metadata.len()),
            Err(_) => {}
        }
    }
}

impl<'a> Repository<'a> {
    pub fn of(store: &'a Store, volume: &str) -> Self {
        Self {
            store,
            volume: volume.into(),
            path: store.directory.join(DIRECTORY).join(volume),
        }
    }

    pub fn of_file(store: &'a Store, file: &str) -> Self {
        Self::of(store, Job::volume_of_file(file).unwrap_or(file))
    }

    pub fn all(store: &'a Store) -> Result<Vec<Self>> {
        let names = files::names(&store.directory.join(DIRECTORY))?;
        let all = names.iter().map(|name| Self::of(store, name));
        Ok(all.filter(|own| own.path.join(STATE).exists()).collect())
    }

    pub fn restic(&self) -> Program {
        Program::new("restic")
            .args(["--quiet", "--no-cache", "--insecure-no-password", "--repo"])
            .arg(&self.path)
            .env("TMPDIR", "/var/tmp")
    }

    fn state(&self) -> State {
        let stored = files::read_json(&self.path.join(STATE));
        stored.ok().flatten().unwrap_or_default()
    }

    fn update(&self, change: impl FnOnce(&mut State)) -> Result {
        let mut state = self.state();
        change(&mut state);
        files::write(&self.path.join(STATE), 0o600, &serde_json::to_vec(&state)?)
    }

    pub fn is_damaged(&self) -> bool {
        self.state().damaged
    }

    pub fn bytes(&self) -> i64 {
        let mut total = 0;
        walk(&self.path, &mut |_, bytes| total += bytes.cast_signed());
        total
    }

    pub fn ids(&self) -> Result<Vec<String>> {
        files::names(&self.path.join("snapshots"))
    }

    /// The snapshot's ID here, if it is here.
    pub fn id_of<'s>(&self, snapshot: &'s Snapshot) -> Option<&'s str> {
        let id = snapshot.local_id.as_deref();
        id.filter(|id| self.path.join("snapshots").join(id).is_file())
    }

    pub fn stored_bytes(&self, id: &str) -> Result<u64> {
        super::stored_bytes(self.restic(), id)
    }

    /// Removes what killed processes left.
    pub fn unlock(&self) {
        let locks = self.path.join("locks");
        walk(&self.path, &mut |path, _| {
            let name = path.file_name().unwrap_or_default().display().to_string();
            if path.starts_with(&locks) || name.ends_with(PARTIAL_SUFFIX) || name.contains("-tmp-")
            {
                files::remove(path).unwrap_or_else(log);
            }
        });
    }

    /// Creates the repository if necessary, and runs `write`, which adds a snapshot.
    pub fn write<T>(&self, write: impl FnOnce() -> Result<T>) -> Result<T> {
        validate_volume(&self.volume)?;
        if !self.path.join("config").exists() && self.ids()?.is_empty() {
            files::remove_directory(&self.path)?;
            self.update(|state| {
                (state.checked, state.is_compact) = (Some(Timestamp::now()), true)
            })?;
            self.restic().arg("init").output()?;
        }
        self.unlock();
        let needed_prune = self.state().needs_prune;
        self.update(|state| state.needs_prune = true)?;
        let written = write()?;
        self.update(|state| state.needs_prune = needed_prune)?;
        Ok(written)
    }

    /// The backups that have their data here, by snapshot ID.
    fn backups(&self) -> Result<BTreeMap<String, String>> {
        let mut backups = BTreeMap::new();
        for file in self.store.names()? {
            if Job::volume_of_file(&file) == Some(&self.volume) {
                let snapshot = self.store.record(&file)?.and_then(|record| record.snapshot);
                let id = snapshot.as_ref().and_then(|snapshot| self.id_of(snapshot));
                backups.extend(id.map(|id| (id.to_owned(), file)));
            }
        }
        Ok(backups)
    }

    pub fn forget(&self, id: &str) -> Result {
        self.update(|state| state.needs_prune = true)?;
        files::remove(&self.path.join("snapshots").join(id))
    }

    /// Frees most of the space of the snapshots that have no record.
    pub fn collect(&self) -> Result {
        self.collect_with(false)
    }

    /// Frees all of it, which may take much repacking.
    pub fn collect_all(&self) -> Result {
        self.collect_with(true)
    }

    /// Frees what [`Self::collect`] has left. The data of an unfinished upload stays.
    pub fn compact(&self) -> Result {
        let state = self.state();
        match state.is_compact || state.needs_prune || state.damaged {
            true => Ok(()),
            false => self.prune(true),
        }
    }

    fn collect_with(&self, is_thorough: bool) -> Result {
        if !self.path.join(STATE).exists() {
            return Ok(());
        }
        let backups = self.backups()?;
        for id in self.ids()? {
            if !backups.contains_key(&id) && !self.store.keep.contains(&id) {
                self.forget(&id)?;
            }
        }
        if self.ids()?.is_empty() {
            // If this is interrupted, the rest does not count as a repository.
            files::remove(&self.path.join("config"))?;
            return files::remove_directory(&self.path);
        }
        if self.state().needs_prune && !self.is_damaged() {
            self.prune(is_thorough)?;
        }
        Ok(())
    }

    /// Repacking writes before it deletes, and `/var` must stay below 95%, so a full disk takes several rounds.
    fn prune(&self, is_thorough: bool) -> Result {
        self.unlock();
        loop {
            let (space, before) = (files::space(&self.path)?, self.bytes());
            let spare = space
                .free
                .checked_sub(self.store.reserve(space.total) * 3 / 5);
            let limit = spare.map_or(0, |bytes| bytes.max(MAX_PACK_BYTES));
            let prune = ["prune", &format!("--max-repack-size={limit}")];
            let prune = self
                .restic()
                .args(prune)
                .args(is_thorough.then_some("--max-unused=0"));
            prune.output().inspect_err(|_| self.check_soon())?;
            if limit.cast_signed() > before || self.bytes() >= before {
                return self
                    .update(|state| (state.needs_prune, state.is_compact) = (false, is_thorough));
            }
        }
    }

    /// Makes the next backup start with a check.
    pub fn check_soon(&self) {
        self.update(|state| state.checked = None)
            .unwrap_or_else(log);
    }

    /// Whether `restic check` finds no error.
    fn passes(&self, options: &[&str]) -> Result<bool> {
        let check = self.restic().args(["--no-lock", "check"]).args(options);
        match check.output() {
            Ok(_) => Ok(true),
            Err(error @ Failure::Failed { status, .. }) if status.code().is_some() => {
                log(error);
                Ok(false)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Once a week, reads all data back, and repairs the repository if that fails.
    pub fn check_if_due(&self) -> Result {
        let (now, checked) = (Timestamp::now(), self.state().checked);
        let is_due = checked.is_none_or(|time| now.duration_since(time).abs() > CHECK_INTERVAL);
        if !is_due || self.ids()?.is_empty() {
            return Ok(());
        }
        log(format_args!("volume:{}: checking its backups", self.volume));
        if !self.passes(&["--read-data"])? {
            self.repair(&self.corrupt_packs()?)?;
        }
        self.update(|state| state.checked = Some(now))
    }

    /// Fails unless the snapshot's data is intact. Checksums are several times faster than `check --read-data`.
    pub fn verify(&self, id: &str) -> Result {
        let mut passes = Ok(false);
        let corrupt = std::thread::scope(|scope| {
            scope.spawn(|| passes = self.passes(&[]));
            self.corrupt_packs()
        })?;
        if corrupt.is_empty() && passes? {
            return Ok(());
        }
        self.repair(&corrupt)?;
        self.stored_bytes(id).map(drop).context("it is damaged")
    }

    /// A pack's name is its SHA-256.
    fn corrupt_packs(&self) -> Result<Vec<String>> {
        let corrupt = |path: &PathBuf| {
            let name = path.file_name()?.to_str()?;
            let file = File::open(path).map_err(Error::from);
            let hash = file.and_then(|mut file| stream::copy_hashed(&mut file, &mut |_| Ok(())));
            (hash.ok().as_deref() != Some(name)).then(|| name.to_owned())
        };
        let packs = files_in(&self.path.join("data"))?;
        let (first, second) = packs.split_at(packs.len() / 2);
        let [mut found, mut more] = [Vec::new(), Vec::new()];
        std::thread::scope(|scope| {
            scope.spawn(|| more.extend(second.iter().filter_map(corrupt)));
            found.extend(first.iter().filter_map(corrupt));
        });
        Ok([found, more].concat())
    }

    /// Salvages what is intact, and removes the rest from the index, so that the next backup stores it again.
    fn repair(&self, packs: &[String]) -> Result {
        self.update(|state| (state.damaged, state.needs_prune) = (true, true))?;
        self.unlock();
        let copies = self.path.join(DAMAGED_PACKS);
        files::remove_directory(&copies)?;
        fs::create_dir_all(&copies)?;
        let repair = || self.restic().dir(&copies).arg("repair");
        let mut repaired = repair().arg("index").output();
        if repaired.is_ok() && !packs.is_empty() {
            repaired = repair().arg("packs").args(packs).output();
        }
        repaired.map(drop).context(format_args!(
            "the backups of volume {} cannot be repaired; to start new ones, run `sudo mv {} /var/tmp` on the repository host",
            self.volume,
            self.path.display()
        ))
    }

    /// After the backup that follows a repair, removes those that still lack data. Returns the warning.
    pub fn finish_repair(&self) -> Result<Option<String>> {
        if !self.is_damaged() {
            return Ok(None);
        }
        let mut lost = 0;
        for (id, file) in self.backups()? {
            if let Err(error) = self.stored_bytes(&id) {
                log(format_args!("removing {file}: {error}"));
                self.store.remove(&file)?;
                lost += 1;
            }
        }
        files::remove_directory(&self.path.join(DAMAGED_PACKS))?;
        self.update(|state| state.damaged = false)?;
        Ok(Some(format!(
            "the backups of volume {} were damaged and have been repaired, with the loss of {lost} of them; check the repository host's disk",
            self.volume
        )))
    }
}
