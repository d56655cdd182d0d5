//! Creates, checks, mounts and grows the file systems on DRBD devices.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hive_inventory::volumes::FileSystemReport;
use hive_system::Program;
use hive_system::file_system::{self, Kind};
use hive_volumes::growth::{Sizes, area, needs_zeroing};
use hive_volumes::upkeep::Mount;
use hive_volumes::{FileSystem, Identity, VolumeName};

use super::damage::{self, Damage};
use super::error::{Error, Result, removed};
use super::growth::{SizeFile, zero};
use super::{containers, mounts};
use crate::paths::Paths;
use crate::volumes::executor::Executor;

/// A large ext4 writes all its tables at once.
const MKFS_TIMEOUT: Duration = Duration::from_secs(60 * 60);
const CHECK_TIMEOUT: Duration = Duration::from_secs(30 * 60);
const GROW_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// XFS replays its log.
const MOUNT_TIMEOUT: Duration = Duration::from_secs(120);
/// Dirty pages are written to all replicas first.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(60);
const USAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// For reading the mounts of all processes.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

pub struct FileSystems {
    mount_points: PathBuf,
    run: PathBuf,
    executor: Executor,
    damage: Damage,
}

fn kind(identity: &Identity) -> Kind {
    match identity.file_system {
        FileSystem::Xfs => Kind::Xfs,
        FileSystem::Ext4 => Kind::Ext4,
    }
}

fn device_size(identity: &Identity) -> Result<u64> {
    mounts::device_size(identity.id).ok_or_else(|| Error::NoDeviceSize(identity.device()))
}

impl FileSystems {
    pub(in crate::volumes) fn new(paths: &Paths, executor: Executor) -> Self {
        Self {
            mount_points: paths.volumes_mounted.clone(),
            run: paths.volumes_now.clone(),
            executor,
            damage: Damage::default(),
        }
    }

    pub fn mount_point(&self, name: &VolumeName) -> PathBuf {
        self.mount_points.join(name.as_str())
    }

    /// The volume's mount. Another device at its mount point is an error.
    pub fn mounted(&self, identity: &Identity) -> Result<Option<Mount>> {
        let at = self.mount_point(&identity.name);
        match mounts::minor_at(&at)? {
            None => Ok(None),
            Some(minor) if minor == u32::from(identity.id) => {
                let grown_to = self.grown(&identity.name).read();
                Ok(Some(Mount { grown_to }))
            }
            Some(minor) => {
                let device = identity.device();
                Err(Error::WrongDevice { minor, device, at })
            }
        }
    }

    pub async fn usage(&self, name: &VolumeName) -> Option<FileSystemReport> {
        let at = self.mount_point(name);
        let operation = format!("reading the usage of {}", at.display());
        let usage = move || Ok::<_, Error>(mounts::usage(&at));
        (self
            .executor
            .blocking(operation, USAGE_TIMEOUT, usage)
            .await)
            .ok()?
    }

    /// Why the mounted file system no longer works.
    pub async fn probe(&self, name: &VolumeName) -> Option<String> {
        let at = self.mount_point(name);
        let operation = format!("probing {}", at.display());
        let probe = move || Ok::<_, Error>(mounts::probe(&at));
        (self
            .executor
            .blocking(operation, USAGE_TIMEOUT, probe)
            .await)
            .ok()?
    }

    /// Whether the kernel shows the volume in a container.
    pub async fn is_in_containers(&self, identity: &Identity) -> Result<bool> {
        self.search(identity, "searching for", containers::have)
            .await
    }

    /// Kills the containers that mount the volume, without Docker. Returns the number of their processes.
    pub async fn kill_containers(&self, identity: &Identity) -> Result<usize> {
        self.search(identity, "killing", containers::kill).await
    }

    async fn search<T: Send + 'static>(
        &self,
        identity: &Identity,
        verb: &str,
        function: fn(&str) -> std::io::Result<T>,
    ) -> Result<T> {
        let device = format!("{}:{}", mounts::MAJOR, identity.id);
        let operation = format!("{verb} containers that mount {}", identity.device());
        let search =
            move || function(&device).map_err(|e| Error::io("reading", Path::new("/proc"), e));
        self.executor
            .blocking(operation, SEARCH_TIMEOUT, search)
            .await
    }

    /// The error of a recent check or mount that found damage.
    pub fn damage(&self, name: &str) -> Option<Error> {
        self.damage.of(name)
    }

    pub async fn create(&self, identity: &Identity) -> Result<()> {
        let mkfs = file_system::make(kind(identity), Path::new(&identity.device()));
        self.executor.run(mkfs, MKFS_TIMEOUT).await?;
        Ok(())
    }

    /// Runs `e2fsck -p`. XFS needs no check.
    pub async fn check(&self, identity: &Identity) -> Result<()> {
        let (device, kind) = (identity.device(), kind(identity));
        let operation = format!("checking the file system on {device}");
        let check = move || {
            file_system::check(kind, Path::new(&device)).map_err(|e| damage::of_check(&e, &device))
        };
        let result = self.executor.blocking(operation, CHECK_TIMEOUT, check);
        self.damage.record(identity.name.as_str(), result.await)
    }

    pub async fn mount(&self, identity: &Identity) -> Result<()> {
        let (device, at) = (identity.device(), self.mount_point(&identity.name));
        let (operation, file_system) = (format!("mounting {device}"), identity.file_system);
        let mount = move || mounts::mount(&device, file_system, &at);
        let result = self.executor.blocking(operation, MOUNT_TIMEOUT, mount);
        self.damage.record(identity.name.as_str(), result.await)
    }

    pub async fn unmount(&self, name: &VolumeName) -> Result<()> {
        let at = self.mount_point(name);
        let operation = format!("unmounting {}", at.display());
        let unmount = move || mounts::unmount(&at);
        (self.executor.blocking(operation, FLUSH_TIMEOUT, unmount)).await?;
        // The sizes describe the mount that has ended, and the next one overwrites them.
        let _ = (self.grown(name).remove(), self.zeroed(name).remove());
        Ok(())
    }

    /// Writes dirty pages. It does not freeze, since a crash before the thaw would block the service indefinitely.
    pub async fn sync(&self, name: &VolumeName) -> Result<()> {
        let sync = Program::new("sync").arg("--file-system");
        let sync = sync.arg(self.mount_point(name));
        self.executor.run(sync, FLUSH_TIMEOUT).await?;
        Ok(())
    }

    /// Grows the mounted file system to the size of its device.
    pub async fn grow(&self, identity: &Identity) -> Result<()> {
        let (size, kind) = (device_size(identity)?, kind(identity));
        let (device, at) = (identity.device(), self.mount_point(&identity.name));
        let geometry = file_system::geometry(kind, Path::new(&device), &at);
        let output = self.executor.run(geometry, GROW_TIMEOUT).await?;
        let Some(end) = file_system::bytes(kind, &output) else {
            return Err(Error::NoFileSystemSize { device, output });
        };
        let (zeroed, grown) = (self.zeroed(&identity.name), self.grown(&identity.name));
        let sizes = Sizes {
            device: size,
            file_system: end,
            zeroed: zeroed.read(),
            grown: grown.read(),
        };
        if needs_zeroing(sizes)? {
            self.zero_former_metadata(identity, end).await?;
            zeroed.write(size)?;
        }
        let grow = file_system::grow(kind, Path::new(&device), &at);
        self.executor.run(grow, GROW_TIMEOUT).await?;
        grown.write(size)
    }

    /// Zeroes the former metadata area after a file system that ends at or shortly before `end`.
    pub async fn zero_former_metadata(&self, identity: &Identity, end: u64) -> Result<()> {
        let (device, area) = (
            identity.device(),
            area(identity, device_size(identity)?, end),
        );
        let operation = format!("zeroing DRBD's former metadata on {device}");
        let zero = move || zero(Path::new(&device), area);
        self.executor.blocking(operation, GROW_TIMEOUT, zero).await
    }

    /// Removes the recorded sizes and the mount point, which must be empty.
    pub fn remove_files(&self, name: &VolumeName) -> Result<()> {
        self.grown(name).remove()?;
        self.zeroed(name).remove()?;
        let at = self.mount_point(name);
        removed(&at, fs::remove_dir(&at))
    }

    fn grown(&self, name: &VolumeName) -> SizeFile {
        SizeFile(self.run.join(format!("grown/{name}.txt")))
    }

    fn zeroed(&self, name: &VolumeName) -> SizeFile {
        SizeFile(self.run.join(format!("cleared/{name}.txt")))
    }
}
