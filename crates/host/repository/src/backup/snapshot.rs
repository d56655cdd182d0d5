//! A thin snapshot of this host's replica of a mirrored volume.

use std::fs;
use std::io::Write;
use std::process::Stdio;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hive_system::{Program, lvm};

use super::pool::{CRITICAL_USAGE, PoolWatch};
use super::shell::Shell;
use super::stream::END_MARKER;
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::{files, report};

/// No mirrored volume can have a `+` in its name.
const NAME: &str = "hive+backup";
/// Holds the volume group while a snapshot may exist, so that one left by a crash is removed.
const MARKER: &str = "/var/lib/hive/backup-snapshot";
const MOUNT_POINT: &str = "/run/hive/snapshot";
/// In hundredths of a percent. Writes consume pool space while a snapshot exists, and a full pool fails all volumes.
pub const MAX_POOL_USAGE: u32 = 9000;
const TIMEOUT: Duration = Duration::from_secs(120);
/// Archives `$5`, the subdirectory that containers see. A volume that was never mounted lacks it and counts as empty.
/// With `$6`, it refuses a volume that is partly restored.
const ARCHIVE: &str = concat!(
    include_str!("prelude.sh"),
    r#"set -e
mount -t "$1" -o "$2" "$3" "$4"
entries=$(ls "$4")
case $entries in "" | lost+found) mount -t tmpfs none "$4"; mkdir "$4/$5" ;; esac
[ -z "$6" ] || require_whole "$4/$5"
pack "$4/$5""#
);

static IN_USE: Mutex<()> = Mutex::new(());

/// This host's replica of a mirrored volume.
pub struct Replica {
    name: String,
    pub group: String,
    file_system: String,
    is_mounted: bool,
}

impl Replica {
    pub fn find(host: &Host, name: &str) -> Result<Self> {
        let report = report::status(host).and_then(|status| status.volumes);
        let Some(volume) = report.and_then(|mut report| report.volumes.remove(name)) else {
            fail!("this host has no volume {name:?}");
        };
        let backing = Program::new("drbdadm")
            .args(["sh-ll-dev", name])
            .within(TIMEOUT)
            .text()?;
        let Some((group, _)) = backing
            .strip_prefix("/dev/")
            .and_then(|path| path.split_once('/'))
        else {
            fail!("volume {name} has no logical volume on this host");
        };
        Ok(Self {
            name: name.to_owned(),
            group: group.to_owned(),
            file_system: volume.file_system,
            is_mounted: volume.mounted.is_some(),
        })
    }

    /// Creates the logical volume `snapshot`.
    pub fn snapshot(&self, snapshot: &str) -> Result {
        let Self { name, group, .. } = self;
        let all = logical_volumes(group)?;
        let pool = all
            .iter()
            .find(|volume| volume.name == *name)
            .and_then(|volume| volume.pool.as_ref());
        if all.iter().any(|volume| {
            Some(&volume.name) == pool && volume.used.max(volume.notes_used) > Some(MAX_POOL_USAGE)
        }) {
            fail!(
                "the thin pool in {group} is more than {}% full; free space in it first",
                MAX_POOL_USAGE / 100
            );
        }
        Program::new("lvcreate")
            .args(["--snapshot", "--setactivationskip", "n", "--name", snapshot])
            .arg(format!("{group}/{name}"))
            .output()?;
        Ok(())
    }

    /// Writes a snapshot's files as tar.gz, then the end marker. The mount ends with its namespace.
    pub fn archive(
        &self,
        host: &Host,
        snapshot: &str,
        is_backup: bool,
        out: &mut dyn Write,
    ) -> Result {
        let directory = host.path(MOUNT_POINT).display().to_string();
        fs::create_dir_all(&directory)?;
        let options = if self.file_system == "xfs" {
            "ro,nouuid"
        } else {
            "ro"
        };
        let device = format!("/dev/{}/{snapshot}", self.group);
        let mut args = vec![self.file_system.as_str(), options, &device, &directory];
        args.extend([
            hive_volumes::driver::FOLDER,
            if is_backup { "whole" } else { "" },
        ]);
        let mut pool = is_backup.then(|| self.watch_pool()).transpose()?;
        mount_namespace().stream(ARCHIVE, &args, Stdio::null(), &mut |bytes| {
            pool.as_mut().map_or(Ok(()), PoolWatch::check)?;
            Ok(out.write_all(bytes)?)
        })?;
        Ok(out.write_all(END_MARKER.as_bytes())?)
    }

    fn watch_pool(&self) -> Result<PoolWatch> {
        let Self { name, group, .. } = self;
        let mut all = logical_volumes(group)?.into_iter();
        let volume = all.find(|volume| volume.name == *name);
        let Some(pool) = volume.and_then(|volume| volume.pool) else {
            fail!("volume {name} has no thin pool on this host");
        };
        Ok(PoolWatch::new(group, &pool))
    }
}

/// A shell whose mounts the host does not see. The host's unmounts must reach it: its copies of the mounted volumes
/// would otherwise keep them from moving to another host.
fn mount_namespace() -> Shell {
    Shell::new(Program::new("nice").args(["unshare", "--mount", "--propagation=slave"]))
}

/// The snapshot of a backup, removed on drop.
pub struct Snapshot<'a> {
    host: &'a Host,
    replica: Replica,
    _exclusive: MutexGuard<'static, ()>,
}

impl<'a> Snapshot<'a> {
    pub fn create(host: &'a Host, name: &str) -> Result<Self> {
        let exclusive = IN_USE.lock().unwrap_or_else(PoisonError::into_inner);
        remove_leftover(host)?;
        let replica = Replica::find(host, name)?;
        if replica.is_mounted {
            // No freeze: a crash before the thaw would block the service indefinitely.
            let mounted = host.path("/var/lib/hive/volumes").join(name);
            Program::new("sync")
                .arg("--file-system")
                .arg(mounted)
                .within(TIMEOUT)
                .output()?;
        }
        files::write(&host.path(MARKER), 0o644, replica.group.as_bytes())?;
        let snapshot = Self {
            host,
            replica,
            _exclusive: exclusive,
        };
        snapshot.replica.snapshot(NAME)?;
        Ok(snapshot)
    }

    pub fn archive(self, out: &mut dyn Write) -> Result {
        self.replica.archive(self.host, NAME, true, out)
    }
}

impl Drop for Snapshot<'_> {
    fn drop(&mut self) {
        remove_leftover(self.host).unwrap_or_else(log);
    }
}

pub fn pool_is_critical(host: &Host) -> bool {
    let pool = report::status(host).and_then(|status| status.volumes?.pool);
    pool.is_some_and(|pool| pool.used.max(pool.notes_used) > CRITICAL_USAGE)
}

fn logical_volumes(group: &str) -> Result<Vec<lvm::LogicalVolume>> {
    lvm::read_list(&lvm::list(group).within(TIMEOUT).text()?).context(group)
}

/// Removes a logical volume that may be absent.
pub fn remove(group: &str, name: &str) -> Result {
    if logical_volumes(group)?
        .iter()
        .any(|volume| volume.name == name)
    {
        lvm::remove(group, name).output()?;
    }
    Ok(())
}

pub fn remove_leftover(host: &Host) -> Result {
    if let Some(group) = files::read(&host.path(MARKER))? {
        remove(&group, NAME)?;
    }
    files::remove(&host.path(MARKER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_keeps_no_volume_mounted_and_hides_its_own_mount() {
        let run = |script: &str, directory: &str| {
            let shell = Program::new("sh").args(["-ec", script, "sh", directory]);
            shell.output()
        };
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().to_str().unwrap();
        if run(r#"mount -t tmpfs --make-shared none "$1""#, directory).is_err() {
            return hive_testkit::skip("mounting requires root");
        }
        let prepare = r#"cd "$1"; mkdir volume snapshot; mount -t tmpfs none volume"#;
        run(prepare, directory).unwrap();
        let backup = r#"set -e
            host() { nsenter --mount --target "$test" "$@"; }
            test=$2
            mount -t tmpfs none "$1/snapshot"
            mountpoint -q "$1/volume"
            host umount "$1/volume"
            if mountpoint "$1/volume" >&2 || host mountpoint "$1/snapshot" >&2; then exit 1; fi"#;
        let pid = std::process::id().to_string();
        let result = mount_namespace().run(backup, &[directory, &pid], Stdio::null());
        run(r#"umount --recursive "$1""#, directory).unwrap();
        result.unwrap();
    }
}
