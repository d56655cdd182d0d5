//! A thin snapshot of this host's replica of a mirrored volume.

use std::fs;
use std::io::Write;
use std::process::Stdio;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hive_system::{Program, lvm};

use super::shell::Shell;
use super::stream::END_MARKER;
use super::volume::TAR_OPTIONS;
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::{files, report};

/// No mirrored volume can have a `+` in its name.
const NAME: &str = "hive+backup";
/// Holds the volume group while a snapshot may exist, so that one left by a crash is removed.
const MARKER: &str = "/var/lib/hive/backup-snapshot";
const MOUNT_POINT: &str = "/run/hive/snapshot";
/// In hundredths of a percent. Writes consume pool space while a snapshot exists, and a full pool fails all volumes.
const MAX_POOL_USAGE: u32 = 9000;
const TIMEOUT: Duration = Duration::from_secs(120);
/// Archives `$5`, the subdirectory that containers see. A volume that was never mounted lacks it and counts as empty.
const ARCHIVE: &str = r#"set -e
mount -t "$1" -o "$2" "$3" "$4"
entries=$(ls "$4")
case $entries in "" | lost+found) mount -t tmpfs none "$4"; mkdir "$4/$5" ;; esac
cd "$4/$5"
shift 5
tar --sparse "$@" -czf - ."#;

static IN_USE: Mutex<()> = Mutex::new(());

pub struct Snapshot<'a> {
    host: &'a Host,
    device: String,
    file_system: String,
    _exclusive: MutexGuard<'static, ()>,
}

impl<'a> Snapshot<'a> {
    pub fn create(host: &'a Host, name: &str) -> Result<Self> {
        let exclusive = IN_USE.lock().unwrap_or_else(PoisonError::into_inner);
        remove_leftover(host)?;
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
        let all = logical_volumes(group)?;
        let pool = all
            .iter()
            .find(|volume| volume.name == name)
            .and_then(|volume| volume.pool.as_ref());
        if all.iter().any(|volume| {
            Some(&volume.name) == pool && volume.used.max(volume.notes_used) > Some(MAX_POOL_USAGE)
        }) {
            fail!(
                "the thin pool in {group} is more than {}% full; free space in it first",
                MAX_POOL_USAGE / 100
            );
        }
        if volume.mounted.is_some() {
            // No freeze: a crash before the thaw would block the service indefinitely.
            let mounted = host.path("/var/lib/hive/volumes").join(name);
            Program::new("sync")
                .arg("--file-system")
                .arg(mounted)
                .within(TIMEOUT)
                .output()?;
        }
        files::write(&host.path(MARKER), 0o644, group.as_bytes())?;
        let snapshot = Self {
            host,
            device: format!("/dev/{group}/{NAME}"),
            file_system: volume.file_system,
            _exclusive: exclusive,
        };
        Program::new("lvcreate")
            .args([
                "--snapshot",
                "--setactivationskip",
                "n",
                "--name",
                NAME,
                &format!("{group}/{name}"),
            ])
            .output()?;
        Ok(snapshot)
    }

    /// Writes the files as tar.gz, then the end marker. The mount ends with its private namespace.
    pub fn archive(self, out: &mut dyn Write) -> Result {
        let directory = self.host.path(MOUNT_POINT).display().to_string();
        fs::create_dir_all(&directory)?;
        let options = if self.file_system == "xfs" {
            "ro,nouuid"
        } else {
            "ro"
        };
        let mut args = vec![self.file_system.as_str(), options, &self.device, &directory];
        args.push(hive_volumes::driver::FOLDER);
        args.extend(TAR_OPTIONS);
        let shell = Shell::new(Program::new("nice").args(["unshare", "--mount"]));
        shell.stream(ARCHIVE, &args, Stdio::null(), &mut |bytes| {
            Ok(out.write_all(bytes)?)
        })?;
        Ok(out.write_all(END_MARKER.as_bytes())?)
    }
}

impl Drop for Snapshot<'_> {
    fn drop(&mut self) {
        remove_leftover(self.host).unwrap_or_else(log);
    }
}

fn logical_volumes(group: &str) -> Result<Vec<lvm::LogicalVolume>> {
    lvm::read_list(&lvm::list(group).within(TIMEOUT).text()?).context(group)
}

pub fn remove_leftover(host: &Host) -> Result {
    if let Some(group) = files::read(&host.path(MARKER))?
        && logical_volumes(&group)?
            .iter()
            .any(|volume| volume.name == NAME)
    {
        lvm::remove(&group, NAME).output()?;
    }
    files::remove(&host.path(MARKER))
}
