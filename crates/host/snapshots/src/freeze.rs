//! Takes snapshots while their file systems are frozen, so that they show one instant.
//!
//! Each file system has a process of its own that freezes and thaws it. The thaw therefore depends neither on the
//! caller nor on another file system whose disk hangs.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use hive_system::{Program, scope};
use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};

use crate::{Error, Result};

/// A disk counts as hung after 40 s.
pub(crate) const MAX_SECONDS: u32 = 10;
const SYNC_TIMEOUT: Duration = Duration::from_secs(300);

struct Freezer<'a> {
    directory: &'a Path,
    process: Child,
}

impl<'a> Freezer<'a> {
    fn start(directory: &'a Path) -> Result<Self> {
        // It survives the caller's unit and process group.
        let bash = scope::script(&[], &["setsid"], include_str!("freeze.sh"))
            .arg(directory)
            .arg(MAX_SECONDS.to_string());
        let mut command = bash.command();
        let process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        Ok(Self {
            directory,
            process: process.map_err(|error| bash.start_error(error))?,
        })
    }

    fn advance(&mut self) {
        // If the process has exited, its status reports that.
        drop(self.process.stdin.as_mut().map(|input| writeln!(input)));
    }

    fn confirm(&mut self) -> Result {
        let output = self.process.stdout.as_mut().map(BufReader::new);
        match output.and_then(|output| output.lines().next()) {
            Some(Ok(_)) => Ok(()),
            _ => Err(Error::NotFrozen(self.directory.into())),
        }
    }
}

impl Drop for Freezer<'_> {
    fn drop(&mut self) {
        let status = self.process.wait();
        if status.is_ok_and(|status| status.code().is_none()) {
            // It was killed, possibly before it had frozen anything.
            let thaw = Program::new("fsfreeze").arg("--unfreeze");
            drop(thaw.arg(self.directory).output());
        }
    }
}

/// Where a host mounts a volume.
pub fn mount_point(root: &Path, volume: &str) -> PathBuf {
    root.join("var/lib/hive/volumes").join(volume)
}

/// How far [`take`] has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// The file systems can be frozen without delay.
    Prepared,
    /// They are frozen.
    Frozen,
    /// The snapshots exist, and the file systems are still frozen.
    Taken,
}

/// Runs the `lvcreate` commands while the file systems that are mounted at `mount_points` cannot change. An error of
/// `reached` ends it. After any error, the snapshots that exist are not of one instant.
pub fn take(
    mount_points: &[PathBuf],
    commands: Vec<Program>,
    reached: &mut dyn FnMut(Progress) -> Result,
) -> Result {
    let mounted = || Vec::from_iter(mount_points.iter().filter(|it| is_mounted(it)));
    let directories = mounted();
    let freezers = directories.iter().map(|path| Freezer::start(path));
    let mut freezers = freezers.collect::<Result<Vec<_>>>()?;
    freezers.iter_mut().try_for_each(Freezer::confirm)?;
    if !directories.is_empty() {
        // Otherwise writers would wait for all dirty pages.
        let sync = Program::new("sync").arg("--file-system");
        sync.args(&directories).within(SYNC_TIMEOUT).output()?;
    }
    reached(Progress::Prepared)?;
    freezers.iter_mut().for_each(Freezer::advance);
    let outcome = freezers
        .iter_mut()
        .try_for_each(Freezer::confirm)
        .and_then(|()| {
            reached(Progress::Frozen)?;
            for command in commands {
                // Writers would wait for the copy of LVM's metadata.
                command.arg("--autobackup=n").output()?;
            }
            reached(Progress::Taken)
        });
    freezers.iter_mut().for_each(Freezer::advance);
    outcome?;
    for freezer in &mut freezers {
        if !freezer.process.wait()?.success() {
            return Err(Error::Thawed(freezer.directory.into()));
        }
    }
    match mounted() == directories {
        true => Ok(()),
        false => Err(Error::Remounted),
    }
}

/// An ID that no other mount of this boot has; `None` if nothing is mounted there, and before Linux 6.8.
pub fn mount_id(directory: &Path) -> Option<u64> {
    const STATX_MNT_ID_UNIQUE: u32 = 0x4000;
    let wanted = StatxFlags::from_bits_retain(STATX_MNT_ID_UNIQUE);
    let status = statx(CWD, directory, AtFlags::empty(), wanted).ok()?;
    let is_mount = status.stx_attributes.contains(StatxAttributes::MOUNT_ROOT);
    (is_mount && status.stx_mask & STATX_MNT_ID_UNIQUE != 0).then_some(status.stx_mnt_id)
}

/// hived's status may be some seconds old, so this reads the kernel's table.
fn is_mounted(directory: &Path) -> bool {
    let mountpoint = Program::new("mountpoint").arg(directory);
    mountpoint.within(SYNC_TIMEOUT).output().is_ok()
}
