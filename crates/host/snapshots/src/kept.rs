//! This host's snapshots from before updates and restores, which expire. They are named and tagged like those of
//! `hive volumes snapshot`.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use hive_system::atomic::{self, Durability};
use hive_system::lvm;
use hive_volumes::VolumeName;
use hive_volumes::storage::SnapshotName;

use crate::replica::{self, Replica};
use crate::{Error, Result, checkpoints};

/// The name of the snapshot from before a volume's last restore or import.
pub const UNDO: &str = "hive-undo";
/// Has a file for each snapshot, named after its logical volume. It holds the [`Replica`], which may leave this host
/// first, and its modification time starts the snapshot's lifetime.
const MARKERS: &str = "var/lib/hive/checkpoints";
/// The same of release 0.5.0 for its snapshots `VOLUME+undo`. A file is named after the volume, and holds its group.
const UNDO_MARKERS: &str = "var/lib/hive/undo";
const LIFETIME: Duration = Duration::from_secs(checkpoints::LIFETIME.unsigned_abs());
/// A snapshot that a rollback has asked for lasts at least this much longer.
const GRACE: Duration = Duration::from_secs(24 * 3600);

static CHANGING: Mutex<()> = Mutex::new(());

/// Keeps other threads from creating or removing snapshots.
pub(crate) fn lock() -> MutexGuard<'static, ()> {
    CHANGING.lock().unwrap_or_else(PoisonError::into_inner)
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Without temporary files.
fn names(directory: &Path) -> Result<Vec<String>> {
    let entries = if_found(fs::read_dir(directory))?.into_iter().flatten();
    let names = entries.map(|entry| Ok(entry?.file_name().display().to_string()));
    let mut names = names.collect::<Result<Vec<_>>>()?;
    names.retain(|name| !name.starts_with('.'));
    Ok(names)
}

/// A snapshot that may not exist.
#[derive(Debug)]
pub struct Snapshot {
    /// The name of its logical volume.
    pub logical_volume: String,
    marker: PathBuf,
}

impl Snapshot {
    /// The snapshot `id` of a volume, on the host whose root directory is `root`.
    pub fn new(root: &Path, volume: &str, id: &str) -> Result<Self> {
        let (volume, name) = (VolumeName::new(volume)?, id.parse::<SnapshotName>()?);
        Ok(Self::named(root, name.logical_volume(volume.as_str())))
    }

    /// All that have not been removed.
    pub fn all(root: &Path) -> Result<Vec<Self>> {
        let names = names(&root.join(MARKERS))?.into_iter();
        Ok(names.map(|name| Self::named(root, name)).collect())
    }

    fn named(root: &Path, logical_volume: String) -> Self {
        let marker = root.join(MARKERS).join(&logical_volume);
        Self {
            logical_volume,
            marker,
        }
    }

    /// Its volume.
    pub fn volume(&self) -> &str {
        self.logical_volume.split('+').next().unwrap_or_default()
    }

    fn group(&self) -> Result<Option<String>> {
        let replica =
            if_found(fs::read(&self.marker))?.map(|it| serde_json::from_slice::<Replica>(&it));
        Ok(replica.transpose()?.map(|it| it.group))
    }

    /// Replaces what an interrupted attempt has left, and lets the snapshot expire even if this one is interrupted.
    pub(crate) fn announce(&self, replica: &Replica) -> Result {
        self.remove_locked()?;
        let (temporary, content) = (
            self.marker.with_file_name(".new"),
            serde_json::to_vec(replica)?,
        );
        Ok(atomic::replace(
            &self.marker,
            &temporary,
            0o644,
            &content,
            Durability::Synced,
        )?)
    }

    /// Removes it now.
    pub fn remove(&self) -> Result {
        let _changing = lock();
        self.remove_locked()
    }

    fn remove_locked(&self) -> Result {
        if let Some(group) = self.group()? {
            // An interrupted rollback of release 0.5.0 leaves this.
            let scratch = self.logical_volume.replace("+snap.", "+scratch.");
            replica::remove(&group, |name| {
                name == self.logical_volume || name == scratch
            })?;
            fs::remove_file(&self.marker)?;
        }
        Ok(())
    }

    fn set_created(&self, time: SystemTime) -> Result {
        let marker = if_found(File::open(&self.marker))?;
        Ok(marker.map_or(Ok(()), |it| it.set_modified(time))?)
    }

    fn age(&self) -> Result<Duration> {
        Ok(fs::metadata(&self.marker)?
            .modified()?
            .elapsed()
            .unwrap_or_default())
    }

    /// Lets it expire now. Removing it takes too long for an update to wait.
    pub(crate) fn discard(&self) -> Result {
        self.set_created(SystemTime::UNIX_EPOCH)
    }

    /// Fails unless a volume can be switched to it, and keeps it from expiring meanwhile.
    pub fn keep(&self) -> Result {
        let _changing = lock();
        let group = self.group()?.ok_or(Error::Expired)?;
        replica::instance_tag(&group, &self.logical_volume)?.ok_or(Error::Expired)?;
        match self.age()? > LIFETIME - GRACE {
            true => self.set_created(SystemTime::now() - (LIFETIME - GRACE)),
            false => Ok(()),
        }
    }

    /// Removes it if it is old or its pool `is_full`, given the volume group, unless it `is_needed`. Returns the cause.
    pub fn expire(
        &self,
        is_full: impl FnOnce(&str) -> Result<bool>,
        is_needed: impl FnOnce() -> bool,
    ) -> Result<Option<&'static str>> {
        let _changing = lock();
        let cause = match self.group()? {
            Some(_) if self.age()? > LIFETIME => "it has expired",
            Some(group) if is_full(&group)? => "the thin pool is nearly full",
            _ => return Ok(None),
        };
        (!is_needed())
            .then(|| self.remove_locked().map(|()| cause))
            .transpose()
    }
}

/// Gives the snapshots that release 0.5.0 took before restores the name, tag and marker of an [`UNDO`].
pub fn migrate(root: &Path) -> Result {
    for volume in names(&root.join(UNDO_MARKERS))? {
        let (_changing, marker) = (lock(), root.join(UNDO_MARKERS).join(&volume));
        let (group, created) = (
            fs::read_to_string(&marker)?,
            fs::metadata(&marker)?.modified()?,
        );
        let (old, new) = (
            format!("{volume}+undo"),
            Snapshot::new(root, &volume, UNDO)?,
        );
        // A host that was down during a restore has kept the snapshot of the one before.
        let is_superseded = replica::instance_tag(&group, &new.logical_volume)?.is_some()
            && fs::metadata(&new.marker)
                .and_then(|it| it.modified())
                .is_ok_and(|time| time >= created);
        // A volume that was recreated since then is not its origin.
        if !is_superseded
            && lvm::snapshots_of(&group, &volume)
                .text()?
                .split_whitespace()
                .any(|it| it == old)
            && let Some(tag) = replica::instance_tag(&group, &volume)?
        {
            let (name, group) = (volume.clone(), group.clone());
            let replica = Replica {
                name,
                group,
                file_system: String::new(),
                minor: 0,
            };
            new.announce(&replica)?;
            new.set_created(created)?;
            lvm::tag(&replica.group, &old, &tag).output()?;
            lvm::rename(&replica.group, &old, &new.logical_volume).output()?;
        }
        replica::remove(&group, |name| name.starts_with(&old))?;
        fs::remove_file(marker)?;
    }
    Ok(())
}
