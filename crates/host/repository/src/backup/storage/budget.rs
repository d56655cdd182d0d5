//! The space that backups may use, and freeing it.

use std::collections::BTreeMap;
use std::fs;

use super::incremental::local::Repository;
use super::store::Store;
use crate::backup::job::Job;
use crate::backup::sets;
use crate::error::{Error, Result, log};
use crate::files;

/// The space for a new file, in bytes.
pub struct Room {
    /// Negative if the budget is exceeded.
    pub free: i64,
    /// What the file system can take, whatever the budget.
    pub unreserved: i64,
    /// Backups that may be removed, oldest first.
    spare: Vec<String>,
    /// What removing them frees. For snapshots, which share data, it is an estimate.
    reclaimable: i64,
}

impl Room {
    /// The largest file that fits once all spare backups are removed.
    pub fn limit(&self) -> i64 {
        self.free + self.reclaimable
    }
}

/// Splits `backup-NAME-STAMP.EXT` into the stamp and the rest. This also covers backups that are no longer configured.
fn split(file: &str) -> Option<(&str, (&str, &str))> {
    let name = file.strip_prefix("backup-")?;
    name.rmatch_indices('-').find_map(|(dash, _)| {
        let (stamp, ext) = name[dash + 1..].split_once('.')?;
        let is_stamp = stamp.len() == 14 && stamp.bytes().all(|b| b.is_ascii_digit());
        (is_stamp && !ext.ends_with(".sha256")).then_some((stamp, (&name[..dash], ext)))
    })
}

impl Store {
    /// The bytes of the file system that backups leave free. hived reports a host as not ready at 95%.
    pub fn reserve(&self, total: u64) -> u64 {
        total / if self.shares_var { 10 } else { 20 }
    }

    fn file_size(&self, name: &str) -> i64 {
        fs::metadata(self.directory.join(name)).map_or(0, |file| file.len().cast_signed())
    }

    /// The space that a backup's snapshot would take alone in the local repository.
    fn snapshot_size(&self, file: &str) -> i64 {
        let snapshot = self
            .record(file)
            .ok()
            .flatten()
            .and_then(|record| record.snapshot);
        let local = snapshot.filter(|s| Repository::of_file(self, file).id_of(s).is_some());
        local.map_or(0, |snapshot| snapshot.stored.cast_signed())
    }

    /// The space that a backup would take here alone.
    pub fn footprint(&self, file: &str) -> i64 {
        self.file_size(file) + self.snapshot_size(file)
    }

    pub fn room(&self) -> Result<Room> {
        let (mut used, mut dated, mut keep) = (0, Vec::new(), self.keep.clone());
        let mut newest = BTreeMap::new();
        let names = self.names()?;
        // The archives of a set stay hidden until all of them are complete.
        let is_backup = |name: &&String| name.trim_start_matches('.').starts_with("backup-");
        for name in names.iter().filter(is_backup) {
            if let Ok(target) = fs::read_link(self.directory.join(name)) {
                keep.extend(target.file_name().map(|n| n.display().to_string()));
                continue;
            }
            used += self.file_size(name);
            if let Some((stamp, series)) = split(name) {
                newest.insert(series, name.clone());
                dated.push((stamp, name.clone()));
            }
        }
        keep.extend(newest.into_values());
        dated.sort();
        let mut spare = Vec::from_iter(dated.into_iter().map(|(_, name)| name));
        spare.retain(|name| !keep.contains(name));
        let mut reclaimable = spare.iter().map(|name| self.file_size(name)).sum();
        for repository in Repository::all(self)? {
            let is_its = |file: &&String| Job::volume_of_file(file) == Some(&repository.volume);
            let kept = keep
                .iter()
                .filter(is_its)
                .map(|file| self.snapshot_size(file));
            let bytes = repository.bytes();
            used += bytes;
            reclaimable += (bytes - kept.sum::<i64>()).max(0);
        }
        let space = files::space(&self.directory)?;
        let default = space.total / if self.shares_var { 2 } else { 1 };
        let budget = self.max_bytes.unwrap_or(default).cast_signed();
        let unreserved = space.free.cast_signed() - self.reserve(space.total).cast_signed();
        Ok(Room {
            free: unreserved.min(budget - used),
            unreserved,
            spare,
            reclaimable,
        })
    }

    /// Removes the oldest backups until `bytes` fit. Removes nothing, and returns false, if they cannot fit.
    pub fn make_room(&self, bytes: i64) -> Result<bool> {
        self.reclaim(|room| bytes - room.free)
    }

    /// The same, for data that may exceed the budget.
    pub fn make_disk_room(&self, bytes: i64) -> Result<bool> {
        self.reclaim(|room| bytes - room.unreserved)
    }

    fn reclaim(&self, shortage: impl Fn(&Room) -> i64) -> Result<bool> {
        let room = self.room()?;
        let mut missing = shortage(&room);
        if missing > room.reclaimable {
            return Ok(false);
        }
        for oldest in &room.spare {
            if missing <= 0 {
                break;
            }
            let is_snapshot = self
                .snapshot(oldest)
                .is_ok_and(|snapshot| snapshot.is_some());
            // It is gone with its set, or its data is off site.
            if !self.has(oldest) || is_snapshot && self.footprint(oldest) == 0 {
                continue;
            }
            let set = self
                .record(oldest)
                .ok()
                .flatten()
                .into_iter()
                .flat_map(|record| record.set);
            let siblings = Vec::from_iter(set.map(|volume| sets::sibling(oldest, &volume)));
            for name in room
                .spare
                .iter()
                .filter(|name| *name == oldest || siblings.contains(name))
            {
                let repository = Repository::of_file(self, name);
                let before = self.file_size(name) + repository.bytes();
                self.remove(name)?;
                repository.collect()?;
                log(format_args!("removed {name} to make space"));
                missing -= before - repository.bytes();
            }
        }
        Ok(missing <= 0)
    }

    pub fn no_space(&self) -> Error {
        Error::Failed(format!(
            "no space left in {} beside the latest backups; raise hive_backup_max_megabytes, mount a larger file system there or back up less",
            self.directory.display()
        ))
    }
}
