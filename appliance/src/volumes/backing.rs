//! What LVM has below the volumes of this host.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hive_inventory::volumes::PoolReport;
use hive_system::Program;
use hive_system::lvm::{self, LogicalVolume};
use hive_volumes::upkeep::Backing;
use hive_volumes::{PartKind, Record, storage};
use tokio::time::Instant;

use super::host::{Host, locked};
use super::look::words;
use super::shared::Shared;

/// To look, LVM waits for the metadata of its group, which others may be changing.
const LOOK: Duration = Duration::from_secs(30);
/// To change something, it writes them and waits for udev.
const CHANGE: Duration = Duration::from_secs(120);
/// How old what is seen of a volume may be that hived has not changed since. Hardly anybody else changes one, and to look
/// costs a small host more than most steps do.
const AGE: Duration = Duration::from_secs(10);
/// How old what is told of the thin pool may be.
const POOL_AGE: Duration = Duration::from_secs(60);

/// The volumes of a group; `None`: LVM says that there is no such group.
pub(super) type Group = Shared<Option<Vec<LogicalVolume>>>;

/// What LVM has of a volume.
#[derive(Debug, Default)]
pub(super) struct Below {
    pub volume: Option<Backing>,
    /// This host is to have a copy in a group that LVM does not know.
    pub no_group: bool,
}

impl Host {
    /// What LVM has of a volume: [`AGE`] old at the most, and as its last [change](Self::change_backing) has left it.
    pub(super) async fn backing_lately(&self, record: &Record) -> Result<Below, String> {
        match self.backing(record, self.lately(record)).await {
            // What failed a while ago may work now.
            Err(_) => self.backing(record, Instant::now()).await,
            seen => seen,
        }
    }

    /// The time of the oldest listing that is still valid for a volume.
    fn lately(&self, record: &Record) -> Instant {
        let now = Instant::now();
        let recent = now.checked_sub(AGE).unwrap_or(now);
        let changed = locked(&self.backings_changed)
            .get(record.identity.name.as_str())
            .copied();
        changed.map_or(recent, |changed| changed.max(recent))
    }

    /// The volume's group, as recent as [`Self::backing_lately`].
    pub(super) async fn group_lately(&self, record: &Record) -> Result<storage::Group, String> {
        if self.disk.is_none() && record.state.part(self.me()).is_none() {
            return Ok(storage::Group::default());
        }
        let oldest = self.lately(record);
        let volumes = self.volumes(&record.identity.group, oldest).await?;
        Ok(group(volumes.as_deref().unwrap_or_default()))
    }

    async fn group_names(&self) -> Result<Arc<Vec<String>>, String> {
        let list = async || {
            let text = self.bench.run(lvm::list_groups(), LOOK).await?;
            lvm::read_groups(&text).map_err(|e| words(&e))
        };
        self.group_names.now(list).await
    }

    /// All volume groups, listed now.
    pub(super) async fn all_groups(&self) -> Result<BTreeMap<String, storage::Group>, String> {
        let (now, mut groups) = (Instant::now(), BTreeMap::new());
        for name in self.group_names().await?.iter() {
            let volumes = self.volumes(name, now).await?;
            groups.insert(name.clone(), group(volumes.as_deref().unwrap_or_default()));
        }
        Ok(groups)
    }

    /// Has LVM change the logical volume of the volume `name`. Whoever calls has the volume's lock.
    pub(super) async fn change_backing(&self, name: &str, how: Program) -> Result<(), String> {
        let done = self.bench.run(how, CHANGE).await;
        // What failed may have done a part of it.
        locked(&self.backings_changed).insert(name.to_owned(), Instant::now());
        done.map(drop)
    }

    /// What LVM has of a volume, looked at since `oldest`.
    pub(super) async fn backing(&self, record: &Record, oldest: Instant) -> Result<Below, String> {
        let copy = record.state.part(self.me()).map(|part| part.kind) == Some(PartKind::Copy);
        // A host that never had a disk for volumes has nothing of any.
        if !copy && self.disk.is_none() {
            return Ok(Below::default());
        }
        let identity = &record.identity;
        let volumes = self.volumes(&identity.group, oldest).await?;
        let all = volumes.iter().flatten();
        let mut named = all.filter(|volume| volume.name == identity.name.as_str());
        let volume = named.next().map(|volume| Backing {
            bytes: volume.bytes,
            tags: volume.tags.clone(),
            active: volume.active,
        });
        Ok(Below {
            volume,
            no_group: copy && volumes.is_none(),
        })
    }

    /// The volumes of a group, looked at since `oldest`; `None` when LVM says that there is no such group.
    async fn volumes(
        &self,
        group: &str,
        oldest: Instant,
    ) -> Result<Arc<Option<Vec<LogicalVolume>>>, String> {
        let shared = {
            let mut groups = self.groups.lock().unwrap_or_else(|e| e.into_inner());
            Arc::clone(groups.entry(group.to_owned()).or_default())
        };
        let look = async || match self.bench.run(lvm::list(group), LOOK).await {
            Ok(text) => lvm::read_list(&text).map(Some).map_err(|e| words(&e)),
            // It says the same of a group that is not there and of one that it can't read now. Only the
            // first may be taken for «nothing is there».
            Err(why) => match self.group_names().await?.iter().any(|there| there == group) {
                true => Err(why),
                false => Ok(None),
            },
        };
        shared.since(oldest, look).await
    }

    /// The thin pool of the seed, if it is there.
    ///
    /// # Errors
    /// LVM does not tell, or the pool is not active; in words.
    pub(super) async fn pool(&self) -> Result<Option<PoolReport>, String> {
        let Some(disk) = &self.disk else {
            return Ok(None);
        };
        let now = Instant::now();
        let recent = now.checked_sub(POOL_AGE).unwrap_or(now);
        let told = async |oldest| -> Result<Option<LogicalVolume>, String> {
            let volumes = self.volumes(&disk.volume_group, oldest).await?;
            let pool = volumes.iter().flatten().find(|v| v.name == disk.pool);
            Ok(pool.cloned())
        };
        let pool = match told(recent).await? {
            // It may have been activated since.
            Some(pool) if pool.used.is_none() => told(now).await?,
            pool => pool,
        };
        let Some(pool) = pool else {
            return Ok(None);
        };
        pool_report(&disk.volume_group, &pool).map(Some)
    }
}

/// LVM's listing in the terms of `hive_volumes`.
pub(super) fn group(volumes: &[LogicalVolume]) -> storage::Group {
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

/// What is told of a pool; one that is not active says nothing of itself.
fn pool_report(group: &str, pool: &LogicalVolume) -> Result<PoolReport, String> {
    let (Some(used), Some(notes_used)) = (pool.used, pool.notes_used) else {
        let path = format!("{group}/{}", pool.name);
        return Err(format!(
            "the thin pool {path} is not active, so no replica on this host is up; `lvchange \
             --activate y {path}` shows why. If its check fails, replace the disk with a blank \
             one to resync from the peers: DRBD cannot detect blocks lost in a pool repair"
        ));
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
    fn a_pool_that_is_not_active_is_a_fault_and_not_an_empty_one() {
        let mut pool = LogicalVolume {
            name: "drbdpool".into(),
            bytes: 1 << 30,
            tags: Vec::new(),
            active: false,
            pool: None,
            used: Some(1234),
            notes_used: Some(1050),
        };
        // The pool itself may be inactive while volumes of it are used.
        let report = pool_report("drbdvg", &pool).unwrap();
        assert_eq!((report.used, report.notes_used), (1234, 1050));
        pool.used = None;
        let why = pool_report("drbdvg", &pool).unwrap_err();
        assert!(
            why.contains("lvchange --activate y drbdvg/drbdpool"),
            "{why}"
        );
    }
}
