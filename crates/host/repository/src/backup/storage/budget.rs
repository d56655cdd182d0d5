//! The space that backups may use, and freeing it.

use std::collections::BTreeSet;
use std::fs;

use super::history::History;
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
    /// Backups that may be removed, in that order.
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
        let (catalog, names) = (self.catalog()?, self.names()?);
        // The archives of a set stay hidden until all of them are complete.
        let is_backup = |name: &&String| {
            name.trim_start_matches('.').starts_with("backup-")
                && !self.directory.join(name).is_symlink()
        };
        let mut used: i64 = names
            .iter()
            .filter(is_backup)
            .map(|name| self.file_size(name))
            .sum();
        let (mut spare, surplus) = (catalog.spare(&self.keep), catalog.surplus(&self.rules));
        spare.sort_by_key(|file| !surplus.contains(file));
        let keep = &BTreeSet::from_iter(catalog.all()) - &BTreeSet::from_iter(&spare);
        let mut reclaimable = spare.iter().map(|name| self.file_size(name)).sum();
        for repository in Repository::all(self)? {
            let is_its = |file: &&String| Job::volume_of_file(file) == Some(&repository.volume);
            let kept = keep
                .iter()
                .copied()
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

    /// Limits what making space removes, for an archive of the registry.
    pub fn yield_to_other_backups(&mut self) -> Result {
        let outranking = self.catalog()?.outranking_registry(&self.rules);
        self.keep.extend(outranking);
        Ok(())
    }

    /// Removes spare backups until `bytes` fit. Removes nothing, and returns false, if they cannot fit.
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
        if missing > 0 {
            missing -= self.compact()?;
        }
        let catalog = self.catalog()?;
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
                if catalog.is_promised(&self.rules, name) {
                    let record = |history: &mut History| history.displaced.extend([name.clone()]);
                    History::update(&self.history, record).unwrap_or_else(log);
                }
                self.remove(name)?;
                repository.collect_all()?;
                log(format_args!("removed {name} to make space"));
                missing -= before - repository.bytes();
            }
        }
        Ok(missing <= 0)
    }

    /// Frees the data that routine pruning leaves, and returns its size.
    fn compact(&self) -> Result<i64> {
        let mut freed = 0;
        for repository in Repository::all(self)? {
            let before = repository.bytes();
            repository.compact().unwrap_or_else(log);
            freed += before - repository.bytes();
        }
        Ok(freed)
    }

    pub fn no_space(&self) -> Error {
        Error::Failed(format!(
            "no space left in {} beside the backups that must stay; raise hive_backup_max_megabytes, mount a larger file system there or back up less",
            self.directory.display()
        ))
    }
}
