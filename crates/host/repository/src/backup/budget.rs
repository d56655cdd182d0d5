//! The space that backups may use, and freeing it.

use std::collections::BTreeMap;
use std::fs;

use super::store::Store;
use crate::error::{Error, Result, log};
use crate::files;

/// The space for a new file, in bytes.
pub struct Room {
    /// Negative if the budget is exceeded.
    pub free: i64,
    /// Files that may be removed, oldest first, with their sizes.
    spare: Vec<(String, i64)>,
}

impl Room {
    /// The largest file that fits once all spare files are removed.
    pub fn limit(&self) -> i64 {
        self.free + self.spare.iter().map(|(_, bytes)| bytes).sum::<i64>()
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

    pub fn room(&self) -> Result<Room> {
        let (mut used, mut dated, mut keep) = (0, Vec::new(), self.keep.clone());
        let mut newest = BTreeMap::new();
        let names = files::names(&self.directory)?;
        for name in names.iter().filter(|name| name.starts_with("backup-")) {
            let path = self.directory.join(name);
            if let Ok(target) = fs::read_link(&path) {
                keep.extend(target.file_name().map(|n| n.display().to_string()));
                continue;
            }
            let bytes = fs::metadata(&path)?.len().cast_signed();
            used += bytes;
            if let Some((stamp, series)) = split(name) {
                newest.insert(series, name.clone());
                dated.push((stamp, name.clone(), bytes));
            }
        }
        keep.extend(newest.into_values());
        dated.sort();
        let space = files::space(&self.directory)?;
        let default = space.total / if self.shares_var { 2 } else { 1 };
        let budget = self.max_bytes.unwrap_or(default).cast_signed();
        let unreserved = space.free.cast_signed() - self.reserve(space.total).cast_signed();
        let spare = dated.into_iter().map(|(_, name, bytes)| (name, bytes));
        Ok(Room {
            free: unreserved.min(budget - used),
            spare: spare.filter(|(name, _)| !keep.contains(name)).collect(),
        })
    }

    /// Removes the oldest files until `bytes` fit. Removes nothing, and returns false, if they cannot fit.
    pub fn make_room(&self, bytes: i64) -> Result<bool> {
        let room = self.room()?;
        if bytes > room.limit() {
            return Ok(false);
        }
        let mut free = room.free;
        for (name, size) in room.spare {
            if free >= bytes {
                break;
            }
            self.remove(&name)?;
            log(format_args!("removed {name} to make space"));
            free += size;
        }
        Ok(true)
    }

    pub fn no_space(&self) -> Error {
        Error::Failed(format!(
            "no space left in {} beside the latest backups; enlarge the disk, raise hive_backup_max_megabytes or back up less",
            self.directory.display()
        ))
    }
}
