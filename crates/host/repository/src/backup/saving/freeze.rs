//! Freezes file systems, so that their snapshots show one instant.
//!
//! Each file system has a process of its own that freezes and thaws it. The thaw therefore depends neither on the
//! caller nor on another file system whose disk hangs.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use hive_system::Program;
use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};

use super::scope;
use crate::config::validate_volume;
use crate::error::{Error, Result, fail};
use crate::host::Host;
use crate::report;

/// A disk counts as hung after 40 s.
const MAX_SECONDS: u32 = 10;
const SYNC_TIMEOUT: Duration = Duration::from_secs(300);
const USAGE: &str = "hived repository freeze VOLUME... -- PROGRAM [ARGUMENT...]";

struct Freezer<'a> {
    directory: &'a Path,
    process: Child,
}

impl<'a> Freezer<'a> {
    fn start(directory: &'a Path) -> Result<Self> {
        let bash = scope::independent(include_str!("freeze.sh"))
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
            _ => fail!("{} cannot be frozen", self.directory.display()),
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

pub fn mount_point(host: &Host, volume: &str) -> PathBuf {
    host.path("/var/lib/hive/volumes").join(volume)
}

/// File systems that can be frozen without delay.
pub struct Prepared<'a>(Vec<Freezer<'a>>);

impl<'a> Prepared<'a> {
    pub fn new(directories: &'a [PathBuf]) -> Result<Self> {
        let freezers = directories.iter().map(|path| Freezer::start(path));
        let mut freezers = freezers.collect::<Result<Vec<_>>>()?;
        freezers.iter_mut().try_for_each(Freezer::confirm)?;
        if !directories.is_empty() {
            // Otherwise writers would wait for all dirty pages.
            let sync = Program::new("sync").arg("--file-system");
            sync.args(directories).within(SYNC_TIMEOUT).output()?;
        }
        Ok(Self(freezers))
    }

    /// Runs `work` while all are frozen. Fails if one of them was thawed before it ended.
    pub fn run(self, work: impl FnOnce() -> Result) -> Result {
        let Self(mut freezers) = self;
        freezers.iter_mut().for_each(Freezer::advance);
        let frozen = freezers.iter_mut().try_for_each(Freezer::confirm);
        let outcome = frozen.and_then(|()| work());
        freezers.iter_mut().for_each(Freezer::advance);
        outcome?;
        for freezer in &mut freezers {
            if !freezer.process.wait()?.success() {
                fail!(
                    "{} was thawed before the snapshots were complete (the limit is {MAX_SECONDS} s)",
                    freezer.directory.display()
                );
            }
        }
        Ok(())
    }
}

/// Runs `work` while all of these file systems are frozen.
pub fn while_frozen(directories: &[PathBuf], work: impl FnOnce() -> Result) -> Result {
    Prepared::new(directories)?.run(work)
}

/// `hived repository freeze`. Volumes that are not mounted on this host need no freeze.
pub fn command(host: &Host, args: &[&str]) -> Result {
    let separator = args.iter().position(|arg| *arg == "--");
    let Some((volumes, [_, program, args @ ..])) = separator.map(|index| args.split_at(index))
    else {
        return Err(Error::Usage(USAGE));
    };
    let report = report::status(host).and_then(|status| status.volumes);
    let mut directories = Vec::new();
    for name in volumes {
        validate_volume(name)?;
        if !report.iter().any(|all| all.volumes.contains_key(*name)) {
            fail!("this host has no volume {name:?}");
        }
        directories.extend(Some(mount_point(host, name)).filter(|path| is_mounted(path)));
    }
    let program = Program::new(program).args(args);
    while_frozen(&directories, || {
        Ok(std::io::stdout().write_all(&program.output()?.stdout)?)
    })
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
pub fn is_mounted(directory: &Path) -> bool {
    let mountpoint = Program::new("mountpoint").arg(directory);
    mountpoint.within(SYNC_TIMEOUT).output().is_ok()
}
