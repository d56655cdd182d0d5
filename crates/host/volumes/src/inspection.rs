//! The requests of `hived volumes request`, and what a host reports of its disks.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::name::VolumeName;
use crate::record::{Identity, Record};
use crate::seen::{DiskState, Resource};
use crate::storage::{Group, SnapshotName};
use crate::upkeep::BLANK;

/// A request of the operator to one host. Each is answered with an [`Inspection`] of the result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Request {
    /// Changes nothing.
    Inspect,
    /// Makes this host's replica, or one of its snapshots, the content of the volume.
    Accept {
        /// The volume.
        volume: VolumeName,
        /// The snapshot to use instead of the replica.
        snapshot: Option<SnapshotName>,
    },
    /// Makes a snapshot the content of the volume, and deletes the present replicas.
    Switch {
        /// The volume.
        volume: VolumeName,
        /// The snapshot.
        snapshot: SnapshotName,
    },
    /// Takes a snapshot of this host's replica.
    CreateSnapshot {
        /// The volume.
        volume: VolumeName,
        /// The new snapshot.
        snapshot: SnapshotName,
    },
    /// Takes snapshots of several replicas on this host at one instant, or none.
    CreateSnapshotSet {
        /// The volume that the operator named.
        volume: VolumeName,
        /// The volumes that are used with it.
        others: Vec<VolumeName>,
        /// The name of each new snapshot.
        snapshot: SnapshotName,
    },
    /// Deletes a snapshot.
    DeleteSnapshot {
        /// The volume.
        volume: VolumeName,
        /// The snapshot.
        snapshot: SnapshotName,
    },
}

/// A DRBD resource that is up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// The state of its disk, [after any failure](Self::after_disk_failure).
    pub disk: DiskState,
    /// Whether it is in use.
    pub primary: bool,
    /// Whether it is connected to a peer.
    pub connected: bool,
}

impl From<&Resource> for Replica {
    fn from(resource: &Resource) -> Self {
        Self {
            disk: resource.disk,
            primary: resource.primary,
            connected: resource.peers.values().any(|peer| peer.connection.is_up()),
        }
    }
}

impl Replica {
    /// How a replica with the flag of a failed disk is reported: as `Outdated` at best.
    ///
    /// DRBD cannot write its metadata to a failed disk, so the replica attaches again as if it had every write. Hosts
    /// and CLIs of all releases take `Outdated` to mean that it is no source, but can be accepted.
    pub fn after_disk_failure(self) -> Self {
        let disk = match self.is_promotable() {
            true => DiskState::Outdated,
            false => self.disk,
        };
        Self { disk, ..self }
    }

    /// Whether it holds a whole file system, of any age.
    pub fn is_consistent(&self) -> bool {
        self.is_promotable() || self.disk == DiskState::Outdated
    }

    /// Whether DRBD knows of no newer data.
    pub fn is_promotable(&self) -> bool {
        matches!(self.disk, DiskState::UpToDate | DiskState::Consistent)
    }
}

/// A host's disks and resources, observed after the request arrived.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inspection {
    /// The epoch of the swarm that the host is in.
    pub epoch: u64,
    /// Volume groups by name.
    pub groups: BTreeMap<String, Group>,
    /// Resources by volume name.
    pub replicas: BTreeMap<String, Replica>,
}

/// Inspections by short host name. Hosts that are unreachable  have none.
pub type Inspections = BTreeMap<String, Inspection>;

impl Inspection {
    /// The group that a volume uses.
    pub fn group(&self, identity: &Identity) -> Option<&Group> {
        self.groups.get(&identity.group)
    }

    /// The resource of `host`, if it runs on the logical volume that the record means.
    pub fn replica(&self, record: &Record, host: &str) -> Option<Replica> {
        let identity = &record.identity;
        let part = record.state.part(host)?;
        let volume = self.group(identity)?.replica(identity)?;
        let is_own = !volume.has_tag(BLANK) && part.tag().is_none_or(|tag| volume.has_tag(&tag));
        let replica = self.replicas.get(identity.name.as_str());
        replica.copied().filter(|_| is_own)
    }
}
