//! Observes and changes DRBD.

mod error;
pub(super) mod events;
pub mod io_error;
mod resource_file;
pub mod resync;
pub(super) mod sockets;
mod status;
mod watch;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, UNIX_EPOCH};

use hive_system::Program;
use hive_system::drbd::{self, MetaData};
use hive_volumes::seen::history::History;
use hive_volumes::seen::{DiskState, Resource};
use hive_volumes::switch::Metadata;
use hive_volumes::{Identity, Module, PartKind, Record, replicas};
use tokio::time::Instant;
use tracing::info;

pub(super) use error::Error;
use error::Result;
pub(super) use resource_file::{ResourceFiles, render};
use status::Status;
pub(super) use status::require_module;
use watch::Devices;
pub(super) use watch::{Reading, read_proc};

use super::coalesce::Coalesced;
use super::executor::Executor;
use super::locks::locked;
use crate::paths::Paths;

/// For a state change. A promotion without a connection includes the fence handler's write to Raft.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
/// `create-md` writes the whole bitmap.
const METADATA_TIMEOUT: Duration = Duration::from_secs(10 * 60);
const LOG_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Drbd {
    me: String,
    executor: Executor,
    pub files: ResourceFiles,
    /// The directory for temporary files.
    runtime: PathBuf,
    status: Coalesced<Status, Error>,
    histories: Mutex<BTreeMap<String, History>>,
    devices: Mutex<Devices>,
    /// Whether this process is the first to observe DRBD since the boot.
    is_first_since_boot: bool,
}

impl Drbd {
    pub fn new(me: &str, paths: &Paths, executor: Executor) -> Self {
        Self {
            me: me.to_owned(),
            executor,
            files: ResourceFiles(paths.resources.clone()),
            runtime: paths.volumes_now.clone(),
            status: Coalesced::default(),
            histories: Mutex::default(),
            devices: Mutex::default(),
            is_first_since_boot: claim_first_start(&paths.volumes_now),
        }
    }

    /// The volume's resource now, or `None` if it is down.
    pub async fn resource(&self, record: &Record) -> Result<Option<Resource>> {
        self.resource_since(record, Instant::now()).await
    }

    /// The same from a reading that started at `oldest` or later.
    pub async fn resource_since(
        &self,
        record: &Record,
        oldest: Instant,
    ) -> Result<Option<Resource>> {
        let read = || Status::read(&self.executor);
        let status = self.status.since(oldest, read).await?;
        status.resource(record, &self.me)
    }

    /// Uses the earlier observations of a volume.
    pub fn history<T>(&self, name: &str, function: impl FnOnce(&mut History) -> T) -> T {
        let new = || History::new(self.is_first_since_boot);
        let mut histories = locked(&self.histories);
        function(histories.entry(name.to_owned()).or_insert_with(new))
    }

    /// Records a reading, and returns the minors whose disk has started or stopped hanging.
    pub fn watch(&self, reading: &Reading) -> Vec<u8> {
        locked(&self.devices).update(reading, std::time::Instant::now())
    }

    pub fn is_stalled(&self, minor: u8) -> bool {
        self.stalled_for(minor).is_some()
    }

    pub fn stalled_for(&self, minor: u8) -> Option<Duration> {
        locked(&self.devices).stalled_for(minor)
    }

    pub fn suspended_for(&self, minor: u8) -> Duration {
        locked(&self.devices).suspended_for(minor)
    }

    /// Runs `drbdadm`, `drbdsetup` or `drbdmeta`, and returns its output.
    pub async fn query(&self, command: Program) -> Result<String> {
        Ok(self.executor.run(command, TIMEOUT).await?)
    }

    pub async fn run(&self, command: Program) -> Result<()> {
        self.query(command).await.map(drop)
    }

    pub async fn create_metadata(&self, record: &Record) -> Result<()> {
        let (identity, peers) = (&record.identity, record.identity.peers);
        let format = match identity.module {
            Module::Drbd84 => MetaData::V84,
            Module::Drbd9 => MetaData::V9 { peers },
        };
        let create = match has_no_peer(record) {
            true => drbd::create_single_meta_data(identity.name.as_str()),
            false => drbd::create_meta_data(identity.name.as_str(), format),
        };
        self.executor.run(create, METADATA_TIMEOUT).await?;
        Ok(())
    }

    /// Applies the resource file.
    pub async fn adjust(&self, record: &Record) -> Result<()> {
        let name = record.identity.name.as_str();
        // `drbdadm` connects even if attaching fails. That would resume a primary that has not fenced yet.
        if record.identity.module == Module::Drbd84 {
            self.attach(record).await?;
        }
        if has_no_peer(record) {
            return self.run(drbd::suspend_without_data(name)).await;
        }
        self.run(drbd::adjust(name)).await?;
        self.forget_removed_peers(record).await
    }

    /// Marks a detached DRBD 8.4 replica as up to date, with a UUID that is unrelated to that of any other.
    pub async fn declare_up_to_date(&self, identity: &Identity) -> Result<()> {
        let uuid = UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as u64;
        self.run(drbd::declare_up_to_date(
            identity.id,
            &identity.backing(),
            uuid,
        ))
        .await
    }

    /// Replaces the metadata that a clone has inherited from its snapshot.
    pub async fn initialize_clone(&self, record: &Record, metadata: Metadata) -> Result<()> {
        let identity = &record.identity;
        self.create_metadata(record).await?;
        let (shared, is_ahead) = match metadata {
            Metadata::Unrelated => return self.declare_up_to_date(identity).await,
            Metadata::Ahead(shared) => (shared, true),
            Metadata::Behind(shared) => (shared, false),
        };
        let path = self.runtime.join(format!("{}.metadata", identity.name));
        let text = drbd::shared_metadata(shared.uuid, shared.bytes, is_ahead);
        fs::write(&path, text).map_err(|error| Error::Dump(error.kind()))?;
        let result = self
            .run(drbd::restore_metadata(
                identity.id,
                &identity.backing(),
                &path,
            ))
            .await;
        drop(fs::remove_file(path));
        result
    }

    /// Attaches the disk of a DRBD 8.4 replica unless it is attached, without connecting.
    pub async fn attach(&self, record: &Record) -> Result<()> {
        let (name, minor) = (record.identity.name.as_str(), record.identity.id);
        if (self.resource(record).await?).is_some_and(|r| r.disk != DiskState::Diskless) {
            return Ok(());
        }
        if !Path::new(&format!("/sys/block/drbd{minor}")).exists() {
            for command in drbd::create_device(name, minor) {
                self.run(command).await?;
            }
        }
        self.run(drbd::attach(name)).await
    }

    /// DRBD 9 counts a removed host for quorum until it is forgotten. A peer that still knows it brings it back when it
    /// connects.
    pub async fn forget_removed_peers(&self, record: &Record) -> Result<()> {
        let parts = record.state.hosts.values();
        let removed = parts.filter(|part| part.kind == PartKind::Gone);
        for part in removed.filter(|_| record.identity.module == Module::Drbd9) {
            let name = record.identity.name.as_str();
            self.run(drbd::forget_peer(name, part.node_id)).await?;
        }
        Ok(())
    }
}

/// Whether this is a DRBD 8.4 resource whose file names no peer. `drbdadm` then refuses all that concerns the connection.
pub(super) fn has_no_peer(record: &Record) -> bool {
    record.identity.module == Module::Drbd84 && replicas::is_single(&record.state)
}

pub(super) fn node_id(record: &Record, host: &str) -> Result<u8> {
    let part = record.state.part(host).ok_or_else(|| Error::NotMember {
        volume: record.identity.name.clone(),
        host: host.to_owned(),
    });
    Ok(part?.node_id)
}

/// Logs a warning. The kernel gives its handlers no standard error.
fn log_from_handler(message: &str) {
    let logger = Program::new("logger").args(["--priority", "warning", "--tag", "hived"]);
    if logger.arg(message).within(LOG_TIMEOUT).output().is_err() {
        info!("{message}");
    }
}

/// Creates a marker in `directory`, which is empty after a boot. Returns whether it is new.
fn claim_first_start(directory: &Path) -> bool {
    let create = |()| fs::File::create_new(directory.join("watched"));
    fs::create_dir_all(directory).and_then(create).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_start_after_a_boot_is_claimed() {
        let dir = tempfile::tempdir().unwrap();
        let run = dir.path().join("run");
        assert!(claim_first_start(&run));
        assert!(!claim_first_start(&run));
        assert!(!claim_first_start(&run.join("watched/not-a-directory")));
    }
}
