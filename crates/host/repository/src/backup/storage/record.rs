//! The record of a volume's backup, `FILE.json` in the backup directory.
//!
//! Every backup is named like an archive. If its data is a restic snapshot, only the record exists.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::store::{Store, inherit_owner};
use crate::error::{Result, fail};
use crate::files;

const VERSION: u32 = 1;
const SUFFIX: &str = ".json";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Record {
    version: u32,
    /// The volumes that were saved together, under the same timestamp.
    pub set: BTreeSet<String>,
    /// The used bytes of the file system, if it was mounted.
    pub used: Option<u64>,
    /// `None` for an archive.
    pub snapshot: Option<Snapshot>,
}

/// A restic snapshot of one volume.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Snapshot {
    /// The ID that it was created with. A copy has another ID, and names this one as its original.
    pub id: String,
    /// Its ID in the volume's local repository; `None` if it was written directly off site.
    pub local_id: Option<String>,
    /// The size of its files.
    pub bytes: u64,
    /// An estimate of the space that it would take alone.
    pub stored: u64,
    /// The number of its files and directories.
    #[serde(default)]
    pub entries: Option<u64>,
    /// The mount of the volume that was frozen, as `BOOT/MOUNT`; release 0.4.0 wrote only the boot's ID. After a crash,
    /// and in a snapshot without a freeze, a file can have new data and old timestamps, so only a backup of the same
    /// mount may skip unchanged files.
    #[serde(rename = "boot_id")]
    pub mount: Option<String>,
}

impl Record {
    pub fn new(set: BTreeSet<String>, used: Option<u64>, snapshot: Option<Snapshot>) -> Self {
        Self {
            version: VERSION,
            set,
            used,
            snapshot,
        }
    }
}

pub fn name_of(file: &str) -> String {
    format!("{file}{SUFFIX}")
}

/// The backup that `name` is the record of.
pub fn file_of(name: &str) -> Option<&str> {
    let file = name.strip_suffix(SUFFIX)?;
    crate::backup::job::Job::volume_of_file(file).map(|_| file)
}

impl Store {
    /// `None` for other backups than those of volumes, and for those of earlier releases.
    pub fn record(&self, file: &str) -> Result<Option<Record>> {
        let name = name_of(file);
        if file_of(&name).is_none() {
            return Ok(None);
        }
        match files::read_json::<Record>(&self.path(&name)?)? {
            Some(record) if record.version != VERSION => {
                fail!("{name} was written by a later release; run `hive upgrade`")
            }
            record => Ok(record),
        }
    }

    /// The snapshot that has a backup's data, unless an archive of that name is here.
    pub fn snapshot(&self, file: &str) -> Result<Option<Snapshot>> {
        match self.path(file)?.is_file() {
            true => Ok(None),
            false => Ok(self.record(file)?.and_then(|record| record.snapshot)),
        }
    }

    pub fn save_record(&self, file: &str, record: &Record) -> Result {
        let path = self.path(&name_of(file))?;
        files::write(&path, 0o600, &serde_json::to_vec(record)?)?;
        inherit_owner(&path);
        Ok(())
    }

    /// The sorted names in the directory, with each record under the name of its backup.
    pub fn names(&self) -> Result<Vec<String>> {
        let names = files::names(&self.directory)?;
        let is_there = |file: &&str| self.has(file);
        let names = names.iter().filter_map(|name| match file_of(name) {
            Some(file) => Some(file).filter(is_there),
            None => Some(name.as_str()),
        });
        let names = BTreeSet::from_iter(names).into_iter();
        Ok(names.map(str::to_owned).collect())
    }

    /// False for the record of an archive that was removed by hand or by an earlier release.
    pub fn has(&self, file: &str) -> bool {
        self.directory.join(file).is_file() || !matches!(self.snapshot(file), Ok(None))
    }
}
