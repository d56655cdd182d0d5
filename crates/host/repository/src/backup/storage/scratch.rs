//! The directory in which a backup is extracted.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use hive_system::LockFile;

use crate::error::{Result, fail, log};
use crate::files;
use crate::host::Host;

/// Where a snapshot is extracted to become an archive.
const SCRATCH: &str = "/var/lib/hive/repository/extracted";
const SCRATCH_LOCK: &str = "/run/hive/extracted.lock";

/// Removes what a killed download left, unless one is running.
pub fn remove_scratch(host: &Host) -> Result {
    let lock = LockFile::create(host.path(SCRATCH_LOCK))?;
    match lock.try_lock() {
        Ok(()) => files::remove_directory(&host.path(SCRATCH)),
        Err(_) => Ok(()),
    }
}

/// The empty directory into which a backup is extracted, until this is dropped.
pub struct Scratch {
    pub path: PathBuf,
    _lock: LockFile,
}

impl Scratch {
    pub fn create(host: &Host) -> Result<Self> {
        let (path, lock) = (
            host.path(SCRATCH),
            LockFile::create(host.path(SCRATCH_LOCK))?,
        );
        lock.lock()?;
        files::remove_directory(&path)?;
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&path)?;
        Ok(Self { path, _lock: lock })
    }

    pub fn require_space(&self, bytes: u64) -> Result {
        let space = files::space(&self.path)?;
        if space.free < space.total / 10 + bytes {
            fail!(
                "the repository host has no space in /var to extract {} MiB; choose less, or fetch the whole backup",
                bytes.div_ceil(1 << 20)
            );
        }
        Ok(())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        files::remove_directory(&self.path).unwrap_or_else(log);
    }
}
