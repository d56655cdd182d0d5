//! The public operations of [`Host`]. Their errors are messages.

use std::path::PathBuf;

use hive_volumes::driver::users::Users;
use hive_volumes::upkeep::Seen;
use hive_volumes::{Record, State, VolumeName};
use tokio::time::Instant;

use super::failover::fence::{self, Fault};
use super::host::Host;
use super::reconcile::observe::{self, HereOwned};
use super::reconcile::role;
use crate::swarm::{Records, Written};

impl Host {
    /// Reads a volume's record from Raft.
    pub async fn record(&self, name: &str) -> Result<Option<Record>, String> {
        Ok(self.store.get(name).await?)
    }

    /// Reads all records from Raft.
    pub async fn records(&self) -> Result<Records, String> {
        Ok(self.store.read(Instant::now()).await?.records.clone())
    }

    /// Writes a state at the version of `record`. After an error, the write may still take effect.
    pub async fn write(&self, record: &Record, state: &State) -> Result<Written, String> {
        Ok(self.store.write(record, state).await?)
    }

    /// Observes the volume on this host. `record` must have been read first.
    pub async fn look(&self, record: &Record) -> Result<Seen, String> {
        Ok(observe::full(self, record).await?)
    }

    /// The context of a decision about `record`, including the peer's view if that is needed.
    pub async fn here(&self, record: &Record, seen: &Seen) -> Result<HereOwned, String> {
        Ok(observe::context(self, record, seen).await?)
    }

    /// Promotes the volume. With DRBD 8.4 this acquires the lease first.
    pub async fn promote(&self, record: &Record, seen: &Seen) -> Result<(), String> {
        Ok(role::promote(self, record, seen).await?)
    }

    /// Demotes the volume. With DRBD 8.4 this releases the lease, now or in a later pass.
    pub async fn demote(&self, record: &Record) -> Result<(), String> {
        Ok(role::demote(self, record).await?)
    }

    /// Checks the file system of a promoted, unmounted volume.
    pub async fn check(&self, record: &Record) -> Result<(), String> {
        Ok(self.file_systems.check(&record.identity).await?)
    }

    /// Mounts the file system and grows it to the size of its device.
    pub async fn mount(&self, record: &Record) -> Result<(), String> {
        Ok(role::mount(self, record).await?)
    }

    /// Unmounts the file system if it is mounted.
    pub async fn unmount(&self, record: &Record) -> Result<(), String> {
        Ok(self.file_systems.unmount(&record.identity.name).await?)
    }

    /// Records that this host's replica is the only current one.
    pub async fn fence(&self, volume: &str) -> Result<(), Fault> {
        fence::write(self, volume).await
    }

    /// Where a volume is mounted on this host.
    pub fn mount_point(&self, name: &VolumeName) -> PathBuf {
        self.file_systems.mount_point(name)
    }

    /// The containers that use a volume on this host. After an error, it must not be treated as unused.
    pub fn users(&self, name: &str) -> Result<Users, String> {
        Ok(self.users.read(name)?)
    }

    /// Replaces that list.
    pub fn set_users(&self, name: &str, users: &Users) -> Result<(), String> {
        Ok(self.users.write(name, users)?)
    }
}
