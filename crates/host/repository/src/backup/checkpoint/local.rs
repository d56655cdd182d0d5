//! This host's snapshots of checkpoints. They are named and tagged like those of `hive volumes snapshot`.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use hive_access::checkpoints;
use hive_system::lvm;
use hive_volumes::storage::SnapshotName;

use crate::backup::restoring::undo::{self, Action};
use crate::backup::saving::snapshot::{self, Replica};
use crate::config::validate_volume;
use crate::error::{Context as _, Result, fail, log};
use crate::files;
use crate::host::Host;

/// Has a file for each snapshot, named after its logical volume. It holds the [`Replica`], which may leave this host
/// first, and its modification time starts the snapshot's lifetime.
const MARKERS: &str = "/var/lib/hive/checkpoints";
const LIFETIME: Duration = Duration::from_secs(checkpoints::LIFETIME.unsigned_abs());
/// A snapshot that a rollback has asked for lasts at least this much longer.
const GRACE: Duration = Duration::from_secs(24 * 3600);

static CHANGING: Mutex<()> = Mutex::new(());

/// Keeps other threads from creating or removing snapshots.
pub(super) fn lock() -> MutexGuard<'static, ()> {
    CHANGING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A snapshot that may not exist.
pub(super) struct Snapshot {
    pub logical_volume: String,
    marker: PathBuf,
}

impl Snapshot {
    pub fn new(host: &Host, volume: &str, id: &str) -> Result<Self> {
        validate_volume(volume)?;
        let name = id.parse::<SnapshotName>().context("naming a snapshot")?;
        Ok(Self::named(host, name.logical_volume(volume)))
    }

    fn named(host: &Host, logical_volume: String) -> Self {
        Self {
            marker: host.path(MARKERS).join(&logical_volume),
            logical_volume,
        }
    }

    fn scratch(&self) -> String {
        self.logical_volume.replace("+snap.", "+scratch.")
    }

    /// Replaces what an interrupted attempt has left, and lets the snapshot expire even if this one is interrupted.
    pub fn announce(&self, replica: &Replica) -> Result {
        self.remove()?;
        files::write(&self.marker, 0o644, &serde_json::to_vec(replica)?)
    }

    fn remove(&self) -> Result {
        if let Some(replica) = files::read_json::<Replica>(&self.marker)? {
            snapshot::remove(&replica.group, &self.scratch())?;
            snapshot::remove(&replica.group, &self.logical_volume)?;
        }
        files::remove(&self.marker)
    }

    fn set_created(&self, time: SystemTime) -> Result {
        match File::open(&self.marker) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            file => Ok(file?.set_modified(time)?),
        }
    }

    fn age(&self) -> Result<Duration> {
        let created = fs::metadata(&self.marker)?.modified()?;
        Ok(created.elapsed().unwrap_or_default())
    }

    fn open(&self) -> Result<Replica> {
        let _changing = lock();
        let Some(replica) = files::read_json::<Replica>(&self.marker)? else {
            fail!("it has expired, or was removed because the thin pool was nearly full");
        };
        let activate = lvm::activate(&replica.group, &self.logical_volume);
        activate.arg("--ignoreactivationskip").output()?;
        if self.age()? > LIFETIME - GRACE {
            self.set_created(SystemTime::now() - (LIFETIME - GRACE))?;
        }
        Ok(replica)
    }
}

/// Lets the snapshots with these names expire now. Removing them takes too long for an update to wait.
pub(super) fn discard(host: &Host, ids: &[String]) -> Result {
    for name in files::names(&host.path(MARKERS))? {
        if ids.iter().any(|id| name.ends_with(&format!("+snap.{id}"))) {
            Snapshot::named(host, name).set_created(SystemTime::UNIX_EPOCH)?;
        }
    }
    Ok(())
}

/// Responds like [`crate::backup::restoring::undo::serve`], to the actions that read.
pub fn serve(host: &Host, volume: &str, id: &str, action: Action, out: &mut dyn Write) -> Result {
    let opened = Snapshot::new(host, volume, id).and_then(|it| Ok((it.open()?, it)));
    let error = opened.as_ref().err().map(ToString::to_string);
    writeln!(out, "{}", serde_json::to_string(&error)?)?;
    let (replica, snapshot) = opened?;
    let name = &snapshot.logical_volume;
    match action {
        Action::ArchiveWithClones => {
            replica.archive_with_clones(host, name, &snapshot.scratch(), out)
        }
        _ => Ok(()),
    }
}

/// Removes this host's snapshots when they are old or endanger the pool.
pub fn expire(host: &Host) -> Result {
    let names = files::names(&host.path(MARKERS))?.into_iter();
    for name in names.filter(|name| !name.starts_with('.')) {
        let (_changing, snapshot) = (lock(), Snapshot::named(host, name));
        let name = &snapshot.logical_volume;
        let expire = || -> Result {
            let Some(replica) = files::read_json::<Replica>(&snapshot.marker)? else {
                return Ok(());
            };
            let cause = if snapshot.age()? > LIFETIME {
                "it has expired"
            } else if snapshot::pool_is_critical(host, &replica.group, name)? {
                "the thin pool is nearly full"
            } else {
                return Ok(());
            };
            if undo::is_needed(host, name.split('+').next().unwrap_or_default()) {
                return Ok(());
            }
            snapshot.remove()?;
            log(format_args!("removed snapshot {name}: {cause}"));
            Ok(())
        };
        // One that is being read must not keep the others.
        expire().context(name).unwrap_or_else(log);
    }
    Ok(())
}
