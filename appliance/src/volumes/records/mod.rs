//! Volume records in Swarm's Raft store.

mod access;
mod cache;
pub(super) mod encoding;
mod error;
pub(super) mod protocol;
mod raft;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hive_volumes::record::document::CONFIG_PREFIX;
use hive_volumes::{Record, State};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};
use tracing::info;

pub(super) use access::Access;
pub(crate) use access::short;
pub(super) use error::Error;
use error::Result;
pub(super) use raft::Snapshot;
pub(crate) use raft::is_evicted;

use super::coalesce::Coalesced;
use super::locks::locked;
use crate::paths::Paths;
use crate::swarm::Written;

/// For one read or write, including the attempts at every manager.
const TIMEOUT: Duration = Duration::from_secs(25);
/// How often a compare-and-swap is attempted.
pub(super) const ATTEMPTS: u32 = 5;

/// Reads and writes records, and caches the last ones read.
pub(super) struct Store {
    pub access: Access,
    reads: Coalesced<Snapshot, Error>,
    cached: Mutex<Arc<Snapshot>>,
    cache_file: PathBuf,
}

impl Store {
    pub fn new(access: Access, paths: &Paths) -> Self {
        let cached = cache::read(&paths.volumes_kept).unwrap_or_else(|error| {
            info!("{error}; they will be rewritten when the swarm responds");
            Snapshot::default()
        });
        Self {
            access,
            reads: Coalesced::default(),
            cached: Mutex::new(Arc::new(cached)),
            cache_file: paths.volumes_kept.clone(),
        }
    }

    /// All records, read at `oldest` or later.
    pub async fn read(&self, oldest: Instant) -> Result<Arc<Snapshot>> {
        let read = || bounded("list volumes", self.access.read());
        let snapshot = self.reads.since(oldest, read).await?;
        *locked(&self.cached) = Arc::clone(&snapshot);
        Ok(snapshot)
    }

    /// A volume's record, read now.
    pub async fn get(&self, name: &str) -> Result<Option<Record>> {
        self.get_since(name, Instant::now()).await
    }

    /// A volume's record, read at `oldest` or later. An invalid record is an error, not an absent one.
    pub async fn get_since(&self, name: &str, oldest: Instant) -> Result<Option<Record>> {
        let records = &self.read(oldest).await?.records;
        let config = format!("{CONFIG_PREFIX}{name}");
        let names_config = |message: &&String| {
            (message.split_whitespace()).any(|word| word.trim_end_matches(':') == config)
        };
        match (
            records.volumes.get(name),
            records.unreadable.iter().find(names_config),
        ) {
            (None, Some(message)) => Err(Error::Invalid(message.clone())),
            (record, _) => Ok(record.cloned()),
        }
    }

    /// Reads a record again. It must still have the same instance ID.
    pub async fn refresh(&self, record: &Record) -> Result<Record> {
        let identity = &record.identity;
        let new = self.get(identity.name.as_str()).await?;
        new.filter(|new| new.identity.birthmark == identity.birthmark)
            .ok_or_else(|| Error::Removed(identity.name.clone()))
    }

    /// The records that were read last, possibly before a reboot.
    pub fn cached(&self) -> Arc<Snapshot> {
        Arc::clone(&locked(&self.cached))
    }

    pub fn cached_record(&self, name: &str) -> Option<Record> {
        self.cached().records.volumes.get(name).cloned()
    }

    /// A compare-and-swap at the version of `record`.
    pub async fn write(&self, record: &Record, state: &State) -> Result<Written> {
        bounded("accept a change", self.access.write(record, state)).await
    }

    pub async fn remove(&self, record: &Record) -> Result<()> {
        bounded("remove a record", self.access.forget(record)).await
    }

    /// Saves records for the next boot.
    pub async fn persist(&self, snapshot: &Arc<Snapshot>) -> Result<()> {
        let (path, snapshot) = (self.cache_file.clone(), Arc::clone(snapshot));
        let written = spawn_blocking(move || cache::write(&path, &snapshot)).await;
        written.map_err(|error| cache::error(&self.cache_file, error))?
    }
}

async fn bounded<T>(action: &'static str, request: impl Future<Output = Result<T>>) -> Result<T> {
    let limit = TIMEOUT;
    (timeout(limit, request).await).unwrap_or(Err(Error::Timeout { action, limit }))
}
