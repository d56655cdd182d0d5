//! The snapshots from which a backup reads this host's replicas.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::process::Stdio;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hive_snapshots::freeze;
use hive_snapshots::replica::{self, Replica};
use hive_system::{Program, lvm};
use hive_volumes::storage::MAX_POOL_USAGE;

use super::pool::PoolWatch;
use crate::backup::shell::Shell;
use crate::backup::shell::stream::{END_MARKER, Sink};
use crate::error::{Result, fail, log};
use crate::host::Host;
use crate::{files, report};

/// No mirrored volume can have a `+` in its name.
const NAME: &str = "hive+backup";
/// Lists the volume groups that may have snapshots, so that those left by a crash are removed.
const MARKER: &str = "/var/lib/hive/backup-snapshots";
/// The same of earlier releases, which expect one group.
const OLD_MARKER: &str = "/var/lib/hive/backup-snapshot";
const MOUNT_POINT: &str = "/run/hive/snapshot";
/// Lets writers catch up before the second attempt to freeze a set.
const FREEZE_PAUSE: Duration = Duration::from_secs(20);
const ARCHIVE: &str = concat!(
    include_str!("../shell/prelude.sh"),
    include_str!("mount.sh"),
    r#"pack "$4/$5""#
);

static IN_USE: Mutex<()> = Mutex::new(());

/// The name of a replica's thin pool, if that has space for a snapshot.
fn pool(Replica { name, group, .. }: &Replica) -> Result<String> {
    let all = replica::logical_volumes(group)?;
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
        let reports = report::volumes(host);
        for (index, name) in volumes.iter().enumerate() {
            let replica = Replica::find(name, reports.get(name))?;
            let (group, pool) = (replica.group.clone(), pool(&replica)?);
            let watch = PoolWatch::new(&group, &pool);
            snapshots.pools.insert((group, pool), watch);
            let resource = reports.get(name).and_then(|it| it.resource.as_ref());
            if resource.is_some_and(|it| it.peers.values().any(|peer| peer.primary)) {
                snapshots.unfrozen = Some(format!("volume {name} is in use on another host"));
            }
            snapshots.replicas.insert(format!("{NAME}{index}"), replica);
        }
        let mount = |name: &String| {
            Some((
                name.clone(),
                freeze::mount_id(&freeze::mount_point(&host.root, name))?,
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
        let mount_points = Vec::from_iter(
            frozen
                .iter()
                .map(|it| freeze::mount_point(&self.host.root, it)),
        );
        let create = |(snapshot, it): (&String, &Replica)| {
            lvm::snapshot(&it.group, &it.name, snapshot, &[], false)
        };
        let commands = self.replicas.iter().map(create).collect();
        Ok(freeze::take(&mount_points, commands, &mut |_| Ok(()))?)
    }

    /// Fails if the snapshots must be removed.
    pub fn check_pools(&mut self) -> Result {
        self.pools.values_mut().try_for_each(PoolWatch::check)
    }

    /// The arguments of `mount.sh`. The mount ends with its namespace.
    pub fn mount_arguments(&self, volume: &str) -> Result<[String; 6]> {
        let Some((snapshot, replica)) = self.replicas.iter().find(|(_, it)| it.name == volume)
        else {
            fail!("volume {volume:?} has no snapshot");
        };
        let directory = self.host.path(MOUNT_POINT).display().to_string();
        fs::create_dir_all(&directory)?;
        let options = if replica.file_system == "xfs" {
            "ro,nouuid"
        } else {
            "ro"
        };
        let device = format!("/dev/{}/{snapshot}", replica.group);
        let arguments = [
            &replica.file_system,
            options,
            &device,
            &directory,
            hive_volumes::driver::FOLDER,
            "whole",
        ];
        Ok(arguments.map(str::to_owned))
    }

    /// Passes on a volume's files as tar.gz.
    pub fn archive(&mut self, volume: &str, sink: Sink<'_>) -> Result {
        let mount = self.mount_arguments(volume)?;
        let args = mount.each_ref().map(String::as_str);
        mount_namespace().stream(ARCHIVE, &args, Stdio::null(), &mut |bytes| {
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

fn remove_leftover(host: &Host) -> Result {
    for marker in [OLD_MARKER, MARKER].map(|path| host.path(path)) {
        for group in files::read(&marker)?.unwrap_or_default().lines() {
            replica::remove(group, |name| {
                let index = name.strip_prefix(NAME);
                index.is_some_and(|index| index.bytes().all(|byte| byte.is_ascii_digit()))
            })?;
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
