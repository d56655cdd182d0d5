//! Thin snapshots of this host's replicas of mirrored volumes.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::process::Stdio;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hive_system::{Program, lvm};

use super::freeze;
use super::pool::{CRITICAL_USAGE, PoolWatch};
use crate::backup::shell::Shell;
use crate::backup::shell::stream::{END_MARKER, Sink};
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::{files, report};

/// No mirrored volume can have a `+` in its name.
const NAME: &str = "hive+backup";
/// Lists the volume groups that may have snapshots, so that those left by a crash are removed.
const MARKER: &str = "/var/lib/hive/backup-snapshots";
/// The same of earlier releases, which expect one group.
const OLD_MARKER: &str = "/var/lib/hive/backup-snapshot";
const MOUNT_POINT: &str = "/run/hive/snapshot";
/// In hundredths of a percent. Writes consume pool space while a snapshot exists, and a full pool fails all volumes.
pub const MAX_POOL_USAGE: u32 = 9000;
const TIMEOUT: Duration = Duration::from_secs(120);
/// Lets writers catch up before the second attempt to freeze a set.
const FREEZE_PAUSE: Duration = Duration::from_secs(20);
const ARCHIVE: &str = concat!(
    include_str!("../shell/prelude.sh"),
    include_str!("mount.sh"),
    r#"pack "$4/$5""#
);

const ARCHIVE_WITH_CLONES: &str = concat!(
    include_str!("../shell/prelude.sh"),
    include_str!("mount.sh"),
    r#"hived repository clones split "$4/$5"; pack "$4/$5""#
);

static IN_USE: Mutex<()> = Mutex::new(());

/// This host's replica of a mirrored volume.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Replica {
    name: String,
    pub group: String,
    file_system: String,
    #[serde(skip)]
    has_remote_primary: bool,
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
            has_remote_primary: (volume.resource.iter())
                .any(|resource| resource.peers.values().any(|peer| peer.primary)),
        })
    }

    /// The name of its thin pool, if that has space for a snapshot.
    fn pool(&self) -> Result<String> {
        let Self { name, group, .. } = self;
        let all = logical_volumes(group)?;
        let find = |name: &String| all.iter().find(|volume| volume.name == *name);
        let Some(pool) = find(name).and_then(|volume| find(volume.pool.as_ref()?)) else {
            fail!("volume {name} has no thin pool on this host");
        };
        if pool.used.max(pool.notes_used) > Some(MAX_POOL_USAGE) {
            fail!(
                "the thin pool in {group} is more than {}% full; free space in it first",
                MAX_POOL_USAGE / 100
            );
        }
        Ok(pool.name.clone())
    }

    /// The tag by which hived recognizes the logical volumes of this mirrored volume.
    pub fn instance_tag(&self) -> Result<String> {
        let all = logical_volumes(&self.group)?.into_iter();
        let mut tags = all.filter(|it| it.name == self.name).flat_map(|it| it.tags);
        match tags.find(|tag| tag.starts_with("hive.volume.")) {
            Some(tag) => Ok(tag),
            None => fail!("volume {} has no replica on this host", self.name),
        }
    }

    /// Creates the logical volume `snapshot`.
    pub fn snapshot(&self, snapshot: &str) -> Result {
        self.pool()?;
        lvm::snapshot(&self.group, &self.name, snapshot, &[], true).output()?;
        Ok(())
    }

    /// The arguments of `mount.sh`.
    fn mount_arguments(&self, host: &Host, snapshot: &str, is_backup: bool) -> Result<[String; 6]> {
        let directory = host.path(MOUNT_POINT).display().to_string();
        fs::create_dir_all(&directory)?;
        let arguments = [
            self.file_system.as_str(),
            if self.file_system == "xfs" {
                "ro,nouuid"
            } else {
                "ro"
            },
            &format!("/dev/{}/{snapshot}", self.group),
            &directory,
            hive_volumes::driver::FOLDER,
            if is_backup { "whole" } else { "" },
        ];
        Ok(arguments.map(str::to_owned))
    }

    /// Writes a snapshot's files as tar.gz, then the end marker.
    pub fn archive(&self, host: &Host, snapshot: &str, out: &mut dyn Write) -> Result {
        let mount = self.mount_arguments(host, snapshot, false)?;
        archive(&mount, &mut |bytes| Ok(out.write_all(bytes)?))?;
        Ok(out.write_all(END_MARKER.as_bytes())?)
    }

    /// The same after the list of shared blocks, each of which the archive has once. It works on the snapshot `scratch`.
    pub fn archive_with_clones(
        &self,
        host: &Host,
        snapshot: &str,
        scratch: &str,
        out: &mut dyn Write,
    ) -> Result {
        if self.file_system != "xfs" {
            out.write_all(b"0\n")?;
            return self.archive(host, snapshot, out);
        }
        remove(&self.group, scratch)?;
        lvm::snapshot(&self.group, snapshot, scratch, &[], true).output()?;
        let mount = self.mount_arguments(host, scratch, false)?;
        let mut args = mount.each_ref().map(String::as_str);
        args[1] = "nouuid";
        let sent =
            mount_namespace().stream(ARCHIVE_WITH_CLONES, &args, Stdio::null(), &mut |bytes| {
                Ok(out.write_all(bytes)?)
            });
        remove(&self.group, scratch).unwrap_or_else(log);
        sent?;
        Ok(out.write_all(END_MARKER.as_bytes())?)
    }
}

/// The mount ends with its namespace.
fn archive(mount: &[String; 6], sink: Sink<'_>) -> Result {
    let args = mount.each_ref().map(String::as_str);
    mount_namespace().stream(ARCHIVE, &args, Stdio::null(), sink)
}

/// A shell whose mounts the host does not see. The host's unmounts must reach it: its copies of the mounted volumes
/// would otherwise keep them from moving to another host.
fn mount_namespace() -> Shell {
    Shell::new(Program::new("nice").args(["unshare", "--mount", "--propagation=slave"]))
}

/// The snapshots of a backup, removed on drop.
pub struct Snapshots<'a> {
    host: &'a Host,
    /// By the name of the snapshot.
    replicas: BTreeMap<String, Replica>,
    pools: BTreeMap<(String, String), PoolWatch>,
    /// Why the volumes could change while the snapshots were taken.
    pub unfrozen: Option<String>,
    /// The IDs of the mounts that lasted while the snapshots were taken, by volume.
    pub mounts: BTreeMap<String, u64>,
    _exclusive: MutexGuard<'static, ()>,
}

impl<'a> Snapshots<'a> {
    pub fn create(host: &'a Host, volumes: &[String]) -> Result<Self> {
        let mut snapshots = Self {
            host,
            replicas: BTreeMap::new(),
            pools: BTreeMap::new(),
            unfrozen: None,
            mounts: BTreeMap::new(),
            _exclusive: IN_USE.lock().unwrap_or_else(PoisonError::into_inner),
        };
        for (index, name) in volumes.iter().enumerate() {
            let replica = Replica::find(host, name)?;
            let (group, pool) = (replica.group.clone(), replica.pool()?);
            let watch = PoolWatch::new(&group, &pool);
            snapshots.pools.insert((group, pool), watch);
            if replica.has_remote_primary {
                snapshots.unfrozen = Some(format!("volume {name} is in use on another host"));
            }
            snapshots.replicas.insert(format!("{NAME}{index}"), replica);
        }
        let mount = |name: &String| {
            Some((
                name.clone(),
                freeze::mount_id(&freeze::mount_point(host, name))?,
            ))
        };
        let before = Vec::from_iter(volumes.iter().filter_map(mount));
        let mut outcome = snapshots.take(volumes);
        if let (Err(error), [_, _, ..]) = (&outcome, volumes) {
            log(format_args!("{error}; trying again"));
            remove_leftover(host)?;
            std::thread::sleep(FREEZE_PAUSE);
            outcome = snapshots.take(volumes);
        }
        if let Err(error) = outcome {
            log(format_args!("{error}; continuing without a freeze"));
            snapshots.unfrozen = Some(error.to_string());
            snapshots.take(&[])?;
        }
        let after = volumes.iter().filter_map(mount);
        snapshots.mounts = after.filter(|mount| before.contains(mount)).collect();
        for (snapshot, replica) in &snapshots.replicas {
            let activate = lvm::activate(&replica.group, snapshot);
            activate.arg("--ignoreactivationskip").output()?;
        }
        Ok(snapshots)
    }

    /// Takes all snapshots while those of the volumes `frozen` that are mounted cannot change.
    fn take(&self, frozen: &[String]) -> Result {
        remove_leftover(self.host)?;
        let groups = String::from_iter(self.pools.keys().map(|(group, _)| format!("{group}\n")));
        files::write(&self.host.path(MARKER), 0o644, groups.as_bytes())?;
        let mounted = || {
            let all = frozen
                .iter()
                .map(|name| freeze::mount_point(self.host, name));
            Vec::from_iter(all.filter(|directory| freeze::is_mounted(directory)))
        };
        let directories = mounted();
        freeze::while_frozen(&directories, || {
            for (snapshot, replica) in &self.replicas {
                let create = lvm::snapshot(&replica.group, &replica.name, snapshot, &[], false);
                // Writers would wait for the copy of LVM's metadata.
                create.arg("--autobackup=n").output()?;
            }
            Ok(())
        })?;
        if mounted() != directories {
            fail!("a volume was mounted or unmounted meanwhile");
        }
        Ok(())
    }

    /// Fails if the snapshots must be removed.
    pub fn check_pools(&mut self) -> Result {
        self.pools.values_mut().try_for_each(PoolWatch::check)
    }

    pub fn mount_arguments(&self, volume: &str) -> Result<[String; 6]> {
        match self
            .replicas
            .iter()
            .find(|(_, replica)| replica.name == volume)
        {
            Some((snapshot, replica)) => replica.mount_arguments(self.host, snapshot, true),
            None => fail!("volume {volume:?} has no snapshot"),
        }
    }

    /// Passes on a volume's files as tar.gz.
    pub fn archive(&mut self, volume: &str, sink: Sink<'_>) -> Result {
        archive(&self.mount_arguments(volume)?, &mut |bytes| {
            self.check_pools()?;
            sink(bytes)
        })
    }

    /// Responds to an export.
    pub fn serve_archive(host: &'a Host, volume: &str, out: &mut dyn Write) -> Result {
        let snapshots = Self::create(host, &[volume.into()]);
        let error = snapshots.as_ref().err().map(ToString::to_string);
        writeln!(out, "{}", serde_json::to_string(&error)?)?;
        snapshots?.archive(volume, &mut |bytes| Ok(out.write_all(bytes)?))?;
        Ok(out.write_all(END_MARKER.as_bytes())?)
    }
}

impl Drop for Snapshots<'_> {
    fn drop(&mut self) {
        remove_leftover(self.host).unwrap_or_else(log);
    }
}

/// Whether the pool of a logical volume is nearly full. LVM is queried only once hived reports such a pool in its group.
pub fn pool_is_critical(host: &Host, group: &str, name: &str) -> Result<bool> {
    let mut pools = report::other_pools(host);
    pools.extend(report::status(host).and_then(|status| status.volumes?.pool));
    pools.retain(|pool| pool.group == group && pool.used.max(pool.notes_used) > CRITICAL_USAGE);
    let is_in_one = |volume: &lvm::LogicalVolume| {
        volume.name == name
            && pools
                .iter()
                .any(|pool| volume.pool.as_ref() == Some(&pool.pool))
    };
    Ok(!pools.is_empty() && logical_volumes(group)?.iter().any(is_in_one))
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

fn remove_leftover(host: &Host) -> Result {
    for marker in [OLD_MARKER, MARKER].map(|path| host.path(path)) {
        for group in files::read(&marker)?.unwrap_or_default().lines() {
            for volume in logical_volumes(group)? {
                let index = volume.name.strip_prefix(NAME);
                if index.is_some_and(|index| index.bytes().all(|byte| byte.is_ascii_digit())) {
                    lvm::remove(group, &volume.name).output()?;
                }
            }
        }
        files::remove(&marker)?;
    }
    Ok(())
}

/// Removes the snapshots of a backup that was killed, or whose own attempt to remove them failed.
pub fn remove_unused(host: &Host) -> Result {
    match IN_USE.try_lock() {
        Ok(_exclusive) => remove_leftover(host),
        Err(_) => Ok(()),
    }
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
