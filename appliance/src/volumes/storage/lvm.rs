//! The logical volumes that back DRBD devices.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hive_inventory::seed::MirroredDisk;
use hive_inventory::volumes::PoolReport;
use hive_system::Program;
use hive_system::lvm::{self, LogicalVolume};
use hive_volumes::upkeep::Backing;
use hive_volumes::{PartKind, Record, storage};
use tokio::time::Instant;

use super::error::{Error, Result};
use crate::volumes::coalesce::Coalesced;
use crate::volumes::executor::{Executor, with_causes};
use crate::volumes::locks::locked;

/// A listing waits for the volume group's lock.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);
/// A change also writes metadata and waits for udev.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);
/// For a volume that `hived` has not changed since. Little else changes one, and `lvs` costs more than most steps.
const MAX_AGE: Duration = Duration::from_secs(10);
const POOL_MAX_AGE: Duration = Duration::from_secs(60);

/// The logical volumes of a group, or `None` if the group does not exist.
type Listing = Option<Vec<LogicalVolume>>;

pub struct Lvm {
    me: String,
    disk: Option<MirroredDisk>,
    executor: Executor,
    listings: Mutex<BTreeMap<String, Arc<Coalesced<Listing, Error>>>>,
    group_names: Coalesced<Vec<String>, Error>,
    /// When `hived` last changed each volume.
    changed: Mutex<BTreeMap<String, Instant>>,
    /// Each volume's logical volume, from a listing that started at that time or later.
    last: Mutex<BTreeMap<String, (Instant, Backing)>>,
}

/// What LVM has of a volume.
#[derive(Debug, Default)]
pub struct Lookup {
    pub volume: Option<Backing>,
    /// This host should have a replica, in a group that does not exist.
    pub is_group_missing: bool,
}

fn ago(age: Duration) -> Instant {
    let now = Instant::now();
    now.checked_sub(age).unwrap_or(now)
}

impl Lvm {
    pub(in crate::volumes) fn new(
        me: &str,
        disk: Option<MirroredDisk>,
        executor: Executor,
    ) -> Self {
        Self {
            me: me.to_owned(),
            disk,
            executor,
            listings: Mutex::default(),
            group_names: Coalesced::default(),
            changed: Mutex::default(),
            last: Mutex::default(),
        }
    }

    /// The volume's logical volume, from a listing that is newer than [`MAX_AGE`] and than its last change.
    pub async fn backing(&self, record: &Record) -> Result<Lookup> {
        match self.backing_since(record, self.valid_since(record)).await {
            // The error may be a cached one.
            Err(_) => self.backing_since(record, Instant::now()).await,
            found => found,
        }
    }

    /// The same from a listing that started at `oldest` or later.
    pub async fn backing_since(&self, record: &Record, oldest: Instant) -> Result<Lookup> {
        let part = record.state.part(&self.me);
        let has_replica = part.is_some_and(|part| part.kind == PartKind::Copy);
        if !has_replica && self.disk.is_none() {
            return Ok(Lookup::default());
        }
        let listing = self.list(&record.identity.group, oldest).await?;
        let mut volumes = listing.iter().flatten();
        let volume = volumes.find(|volume| volume.name == record.identity.name.as_str());
        let volume = volume.map(|volume| Backing {
            bytes: volume.bytes,
            tags: volume.tags.clone(),
            active: volume.active,
        });
        let (mut last, name) = (locked(&self.last), record.identity.name.to_string());
        match &volume {
            Some(volume) => last.insert(name, (oldest, volume.clone())),
            None => last.remove(&name),
        };
        Ok(Lookup {
            volume,
            is_group_missing: has_replica && listing.is_none(),
        })
    }

    /// The volume's logical volume as it was last listed, unless `hived` has changed it since. This never waits for LVM.
    pub fn last_backing(&self, record: &Record) -> Option<Backing> {
        let name = record.identity.name.as_str();
        let (time, backing) = locked(&self.last).get(name).cloned()?;
        let is_valid = locked(&self.changed)
            .get(name)
            .is_none_or(|changed| *changed <= time);
        is_valid.then_some(backing)
    }

    /// The volume's group, as recent as [`Self::backing`].
    pub async fn group(&self, record: &Record) -> Result<storage::Group> {
        self.group_since(record, self.valid_since(record)).await
    }

    /// The same from a listing that started at `oldest` or later.
    pub async fn group_since(&self, record: &Record, oldest: Instant) -> Result<storage::Group> {
        if self.disk.is_none() && record.state.part(&self.me).is_none() {
            return Ok(storage::Group::default());
        }
        let listing = self.list(&record.identity.group, oldest);
        Ok(group(listing.await?.as_deref().unwrap_or_default()))
    }

    /// All volume groups, listed now.
    pub async fn all_groups(&self) -> Result<BTreeMap<String, storage::Group>> {
        let (now, mut groups) = (Instant::now(), BTreeMap::new());
        for name in self.group_names().await?.iter() {
            let listing = self.list(name, now).await?;
            groups.insert(name.clone(), group(listing.as_deref().unwrap_or_default()));
        }
        Ok(groups)
    }

    /// Runs a command that changes the volume `name`. It is never killed, which could leave a device suspended.
    pub async fn change(&self, name: &str, command: Program) -> Result<()> {
        let result = self.executor.run_to_end(command, CHANGE_TIMEOUT).await;
        // A failed command may have had some effect too.
        locked(&self.changed).insert(name.to_owned(), Instant::now());
        Ok(result.map(drop)?)
    }

    /// The seed's thin pool, if it exists.
    pub async fn pool(&self) -> Result<Option<PoolReport>> {
        let Some(disk) = &self.disk else {
            return Ok(None);
        };
        let find = async |oldest| -> Result<Option<LogicalVolume>> {
            let listing = self.list(&disk.volume_group, oldest).await?;
            let mut volumes = listing.iter().flatten();
            Ok(volumes.find(|volume| volume.name == disk.pool).cloned())
        };
        let now = Instant::now();
        let pool = match find(ago(POOL_MAX_AGE)).await? {
            // It may have been activated since.
            Some(pool) if pool.used.is_none() => find(now).await?,
            pool => pool,
        };
        (pool.map(|pool| pool_report(&disk.volume_group, &pool))).transpose()
    }

    /// The active thin pools, besides the seed's, that hold this host's replicas. Each volume reports its own errors.
    pub async fn other_pools(&self, records: impl Iterator<Item = &Record>) -> Vec<PoolReport> {
        let own = records.filter(|record| record.state.copies().any(|host| host == self.me));
        let mut names = BTreeSet::from_iter(own.map(|r| (&r.identity.group, &r.identity.pool)));
        if let Some(disk) = &self.disk {
            names.remove(&(&disk.volume_group, &disk.pool));
        }
        let mut pools = Vec::new();
        for (group, pool) in names {
            let listing = self
                .list(group, ago(POOL_MAX_AGE))
                .await
                .unwrap_or_default();
            let found = listing.iter().flatten().find(|volume| volume.name == *pool);
            pools.extend(found.and_then(|pool| pool_report(group, pool).ok()));
        }
        pools
    }

    fn valid_since(&self, record: &Record) -> Instant {
        let changed = locked(&self.changed);
        let changed = changed.get(record.identity.name.as_str());
        changed.map_or(ago(MAX_AGE), |changed| ago(MAX_AGE).max(*changed))
    }

    async fn group_names(&self) -> Result<Arc<Vec<String>>> {
        let list = async || {
            let output = self.executor.run(lvm::list_groups(), LIST_TIMEOUT).await?;
            lvm::read_groups(&output).map_err(|e| Error::Listing(with_causes(&e)))
        };
        self.group_names.since(Instant::now(), list).await
    }

    async fn list(&self, group: &str, oldest: Instant) -> Result<Arc<Listing>> {
        let shared = Arc::clone(locked(&self.listings).entry(group.to_owned()).or_default());
        let list = async || match self.executor.run(lvm::list(group), LIST_TIMEOUT).await {
            Ok(output) => {
                (lvm::read_list(&output).map(Some)).map_err(|e| Error::Listing(with_causes(&e)))
            }
            // `lvs` fails alike for a missing group and for an unreadable one. Only the first means absence.
            Err(error) => match self.group_names().await?.iter().any(|name| name == group) {
                true => Err(error.into()),
                false => Ok(None),
            },
        };
        shared.since(oldest, list).await
    }
}

/// LVM's listing in the types of `hive_volumes`.
pub fn group(volumes: &[LogicalVolume]) -> storage::Group {
    let volumes = volumes.iter().map(|volume| storage::LogicalVolume {
        name: volume.name.clone(),
        bytes: volume.bytes,
        tags: volume.tags.clone(),
        pool: volume.pool.clone(),
        used: volume.used,
        metadata_used: volume.notes_used,
    });
    storage::Group(volumes.collect())
}

/// LVM reports no usage for an inactive pool.
fn pool_report(group: &str, pool: &LogicalVolume) -> Result<PoolReport> {
    let (Some(used), Some(notes_used)) = (pool.used, pool.notes_used) else {
        return Err(Error::PoolInactive(format!("{group}/{}", pool.name)));
    };
    Ok(PoolReport {
        group: group.to_owned(),
        pool: pool.name.clone(),
        bytes: pool.bytes,
        used,
        notes_used,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_without_usage_is_an_error_and_not_an_empty_pool() {
        let mut pool = LogicalVolume {
            name: "drbdpool".into(),
            bytes: 1 << 30,
            tags: Vec::new(),
            active: false,
            pool: None,
            used: Some(1234),
            notes_used: Some(1050),
        };
        // The pool's own logical volume may be inactive while its thin volumes are in use.
        let report = pool_report("drbdvg", &pool).unwrap();
        assert_eq!((report.used, report.notes_used), (1234, 1050));
        pool.used = None;
        let error = pool_report("drbdvg", &pool).unwrap_err().to_string();
        assert!(error.contains("lvchange --activate y drbdvg/drbdpool"));
    }
}
