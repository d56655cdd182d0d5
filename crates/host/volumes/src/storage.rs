//! A host's volume group: replicas, their snapshots, and free space.

use serde::{Deserialize, Serialize};

use crate::record::{Identity, Twin};
use crate::snapshot_name::SEPARATOR;
pub use crate::snapshot_name::{InvalidSnapshotName, Kind, SnapshotName};

const CREATED_TAG: &str = "hive.created.";
const SET_TAG: &str = "hive.snapshot-set.";
const TWIN_TAG: &str = "hive.twin.";
const BACK_TAG: &str = "hive.back.";
const GENERATION_TAG: &str = "hive.generation.";
/// On a former replica that was set aside during its resync, and has no usable file system. Also on the snapshots of
/// a set until all are taken.
pub const INCONSISTENT_TAG: &str = "hive.inconsistent";
/// In hundredths of a percent. No new replica or snapshot may take a pool beyond this, as for backups.
pub const MAX_POOL_USAGE: u32 = 9000;

/// A logical volume or thin pool.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogicalVolume {
    /// Its name in the group.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// LVM's tags.
    pub tags: Vec<String>,
    /// The thin pool that it is in.
    pub pool: Option<String>,
    /// The allocated share in hundredths of a percent; unknown while it is inactive.
    pub used: Option<u32>,
    /// The same for a pool's metadata.
    pub metadata_used: Option<u32>,
}

impl LogicalVolume {
    /// The bytes that it takes in its pool, or its size if that is unknown.
    pub fn allocated(&self) -> u64 {
        let share = self.used.map_or(10_000, u128::from);
        u64::try_from(u128::from(self.bytes) * share / 10_000).unwrap_or(u64::MAX)
    }

    /// Whether it has the tag.
    pub fn has_tag(&self, tag: &str) -> bool {
        self.tags.iter().any(|own| own == tag)
    }

    /// The instance ID of the mirrored volume that it belongs to.
    pub fn instance(&self) -> Option<&str> {
        let mut tags = self.tags.iter();
        tags.find_map(|tag| tag.strip_prefix("hive.volume."))
    }

    /// The [`Part::back`](crate::Part::back) number that it was created for.
    pub fn back(&self) -> u64 {
        number(&self.tags, BACK_TAG).unwrap_or(0)
    }

    /// The newest [generation](crate::replicas) in which it was a replica.
    pub fn generation(&self) -> u64 {
        generation_of(&self.tags)
    }
}

fn number(tags: &[String], prefix: &str) -> Option<u64> {
    let numbers = tags.iter().filter_map(|tag| tag.strip_prefix(prefix));
    numbers.filter_map(|text| text.parse().ok()).max()
}

pub(crate) fn generation_of(tags: &[String]) -> u64 {
    let back = number(tags, BACK_TAG).filter(|n| crate::replicas::is_generation(*n));
    number(tags, GENERATION_TAG).max(back).unwrap_or(0)
}

/// The tag of a snapshot that has been cloned for a generation.
pub fn cloned_tag(generation: u64) -> String {
    format!("hive.cloned.{generation}")
}

/// The tag of the snapshots that have the same data.
pub fn twin_tag(Twin { id, bytes }: Twin) -> String {
    format!("{TWIN_TAG}{id}.{bytes}")
}

/// The tag that records a generation.
pub fn generation_tag(generation: u64) -> String {
    format!("{GENERATION_TAG}{generation}")
}

/// The tag that records when a snapshot was taken, in Unix time.
pub fn created_tag(seconds: u64) -> String {
    format!("{CREATED_TAG}{seconds}")
}

/// The tag of the snapshots that are taken together with that of `volume`, and of its own.
pub fn set_tag(volume: &str) -> String {
    format!("{SET_TAG}{volume}")
}

/// A snapshot in a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot<'a> {
    /// The mirrored volume.
    pub volume: &'a str,
    /// Its name.
    pub name: SnapshotName,
    /// Its logical volume.
    pub storage: &'a LogicalVolume,
}

impl Snapshot<'_> {
    /// When it was taken, in Unix time.
    pub fn created(&self) -> u64 {
        number(&self.storage.tags, CREATED_TAG).unwrap_or(0)
    }

    /// The volume in its [`set_tag`], if it was taken together with others.
    pub fn set(&self) -> Option<&str> {
        let mut tags = self.storage.tags.iter();
        tags.find_map(|tag| tag.strip_prefix(SET_TAG))
    }

    /// Its [`twin_tag`].
    pub fn twin(&self) -> Option<Twin> {
        let mut tags = self.storage.tags.iter();
        let (id, bytes) = tags
            .find_map(|tag| tag.strip_prefix(TWIN_TAG))?
            .split_once('.')?;
        Some(Twin {
            id: id.parse().ok()?,
            bytes: bytes.parse().ok()?,
        })
    }

    /// Whether it holds a whole file system.
    pub fn is_consistent(&self) -> bool {
        !self.storage.has_tag(INCONSISTENT_TAG)
    }
}

/// The logical volumes of a volume group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group(pub Vec<LogicalVolume>);

impl Group {
    /// A logical volume by name.
    pub fn get(&self, name: &str) -> Option<&LogicalVolume> {
        self.0.iter().find(|volume| volume.name == name)
    }

    /// The logical volume under this volume's DRBD device.
    pub fn replica(&self, identity: &Identity) -> Option<&LogicalVolume> {
        let named = self.get(identity.name.as_str());
        named.filter(|volume| volume.has_tag(&identity.tag()))
    }

    /// The snapshots of all volumes, including those that no longer exist.
    pub fn all_snapshots(&self) -> impl Iterator<Item = Snapshot<'_>> {
        self.0.iter().filter_map(|storage| {
            let (volume, name) = storage.name.split_once(SEPARATOR)?;
            let name = name.parse().ok()?;
            Some(Snapshot {
                volume,
                name,
                storage,
            })
        })
    }

    /// The snapshots of one volume, newest first.
    pub fn snapshots(&self, identity: &Identity) -> Vec<Snapshot<'_>> {
        let tag = identity.tag();
        let own = self.all_snapshots().filter(|s| s.storage.has_tag(&tag));
        let mut snapshots: Vec<_> = own.collect();
        snapshots.sort_by_key(|snapshot| std::cmp::Reverse(snapshot.created()));
        snapshots
    }

    /// The newest generation of a volume that this disk has seen.
    pub fn generation(&self, identity: &Identity) -> u64 {
        let tag = identity.tag();
        let own = self.0.iter().filter(|volume| volume.has_tag(&tag));
        own.map(LogicalVolume::generation).max().unwrap_or(0)
    }

    /// The fuller of a pool's data and metadata, in hundredths of a percent.
    pub fn pool_usage(&self, pool: &str) -> Option<u32> {
        let pool = self.get(pool)?;
        pool.used.max(pool.metadata_used)
    }

    /// Whether a snapshot of the logical volume `name` fits while a resync rewrites up to `bytes` of it. Each rewritten
    /// chunk is allocated again, and so may be all chunks of the other replicas that have such a snapshot.
    pub fn has_space_for_resync(&self, name: &str, bytes: u64) -> bool {
        let Some((replica, pool)) = self.get(name).and_then(|v| Some((v, v.pool.as_ref()?))) else {
            return false;
        };
        let resyncing = self
            .all_snapshots()
            .filter(|s| s.name.kind() == Kind::Resync);
        let others = resyncing.filter_map(|snapshot| self.get(snapshot.volume));
        let others = others.filter(|other| other.name != name && other.pool == replica.pool);
        let own = replica.allocated().min(bytes);
        let needed = (others.map(LogicalVolume::allocated)).fold(own, u64::saturating_add);
        self.has_space(pool, needed)
    }

    /// Whether a pool is active and can take so many more bytes.
    pub fn has_space(&self, pool: &str, bytes: u64) -> bool {
        self.pool_usage(pool)
            .zip(self.get(pool))
            .is_some_and(|(usage, pool)| {
                let limit = pool.bytes / 10_000 * u64::from(MAX_POOL_USAGE);
                usage <= MAX_POOL_USAGE && pool.allocated().saturating_add(bytes) <= limit
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resync_gets_a_snapshot_only_if_the_rewritten_chunks_fit() {
        let volume = |name: &str, used| LogicalVolume {
            name: name.into(),
            bytes: 1_000_000,
            pool: (name != "pool").then(|| "pool".into()),
            used,
            ..LogicalVolume::default()
        };
        let mut group = Group(vec![
            volume("pool", Some(5500)),
            volume("db", Some(4000)),
            volume("log", Some(1500)),
        ]);
        assert!(!group.has_space_for_resync("db", u64::MAX));
        assert!(group.has_space_for_resync("db", 300_000));
        assert!(group.has_space_for_resync("log", u64::MAX));
        group.0.push(volume("log+snap.resync-1", None));
        assert!(!group.has_space_for_resync("db", 300_000));
        assert!(!group.has_space_for_resync("missing", 0));
    }

    #[test]
    fn the_snapshot_of_a_backup_is_not_listed() {
        let names = ["hive", "hive+backup", "hive+snap.backup"];
        let volumes = names.map(|name| LogicalVolume {
            name: name.into(),
            ..LogicalVolume::default()
        });
        let group = Group(volumes.into());
        let found = group.all_snapshots().map(|s| s.storage.name.as_str());
        assert_eq!(found.collect::<Vec<_>>(), ["hive+snap.backup"]);
    }

    #[test]
    fn a_pool_has_space_up_to_its_limit() {
        let pool = |used, metadata_used| {
            Group(vec![LogicalVolume {
                name: "pool".into(),
                bytes: 100_000,
                used,
                metadata_used,
                ..LogicalVolume::default()
            }])
        };
        assert!(pool(Some(5000), Some(100)).has_space("pool", 40_000));
        assert!(!pool(Some(5000), Some(100)).has_space("pool", 40_001));
        assert!(!pool(Some(0), Some(9100)).has_space("pool", 0));
        assert!(!pool(None, None).has_space("pool", 0));
        assert!(!pool(Some(0), Some(0)).has_space("other", 0));
    }
}
