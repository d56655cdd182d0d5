//! A volume's record in the swarm's Raft store.
//!
//! It is a Docker config, whose data is immutable and whose labels are updated by compare-and-swap. The [`Identity`] is
//! therefore the data, and the [`State`] a label. [`document`] has the format.

pub mod document;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::file_system::FileSystem;
use crate::lease::Lease;
use crate::name::VolumeName;
use crate::snapshot_name::SnapshotName;

/// The DRBD version that replicates a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Module {
    /// DRBD 9: all nodes are connected, and DRBD has its own quorum.
    Drbd9,
    /// DRBD 8.4 of Debian's kernel: two replicas, and a [lease](crate::lease) in Raft.
    Drbd84,
}

/// The immutable part of a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// Version of this document, [`document::RECORD_VERSION`].
    pub version: u32,
    /// Name of the docker volume, the resource and the logical volume.
    pub name: VolumeName,
    /// The instance ID: 16 random hex digits that distinguish it from an earlier volume of the same name. Its logical
    /// volumes have it as a tag.
    pub birthmark: String,
    /// Minor number of `/dev/drbdN`, 1 to 255; the TCP port is 7000 above it.
    pub id: u8,
    /// What it is formatted with.
    pub file_system: FileSystem,
    /// LVM's volume group.
    pub group: String,
    /// The thin pool in it.
    pub pool: String,
    /// The DRBD version.
    pub module: Module,
    /// The number of peers that DRBD's metadata has bitmaps for.
    pub peers: u8,
    /// The name of the config with DRBD's shared secret.
    pub secret: String,
}

/// The mutable part of a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct State {
    /// The revision. Each change raises it, so that every compare-and-swap takes effect.
    pub turn: u64,
    /// The device's size in bytes. It never decreases.
    pub size: u64,
    /// What a device without quorum does with reads and writes.
    pub on_no_quorum: OnNoQuorum,
    /// The present and former members, by short name.
    pub hosts: BTreeMap<String, Part>,
    /// The progress of initialization.
    pub birth: Birth,
    /// Who may write, with [`Module::Drbd84`] only.
    pub lease: Lease,
    /// Set while the volume is being removed: the hosts that have finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removal: Option<BTreeSet<String>>,
    /// It has a label of its own, because release 0.5.0 refuses unknown fields. That release drops the label, after
    /// which a peer resyncs in full.
    #[serde(skip)]
    pub origin: Option<Origin>,
}

/// The snapshot from which a generation starts; see [`switch`](crate::switch).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The generation.
    pub generation: u64,
    /// The host that has the snapshot.
    pub source: String,
    /// Its name there.
    pub snapshot: SnapshotName,
    /// Set if the peer may use its own snapshot.
    pub twin: Option<Twin>,
    /// The oldest generation whose replicas are deleted instead of set aside.
    pub replaces_since: Option<u64>,
}

/// Snapshots of both replicas that have the same data have the same twin, as an LVM tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Twin {
    /// Different for each attempt to take them.
    pub id: u64,
    /// The size of the DRBD device at that time.
    pub bytes: u64,
}

/// What DRBD 9 does with I/O on a host without quorum (drbd.conf(5)).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnNoQuorum {
    /// They fail.
    #[default]
    IoError,
    /// They wait.
    SuspendIo,
}

/// A host's membership in a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Part {
    /// DRBD's node ID, 0 to 15. The metadata on all hosts refers to it, so it is never given to another host.
    pub node_id: u8,
    /// Whether it has a replica.
    pub kind: PartKind,
    /// Changes whenever the host's replica must be recreated, because the peers no longer track what it lacks. It is 0
    /// for an original member.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub back: u64,
}

impl Part {
    /// The membership of an original member.
    pub fn new(node_id: u8, kind: PartKind) -> Self {
        Self {
            node_id,
            kind,
            back: 0,
        }
    }

    /// The LVM tag of a replica that was created since [`Self::back`] last changed.
    pub fn tag(self) -> Option<String> {
        (self.back > 0).then(|| format!("hive.back.{}", self.back))
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde gives a reference")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// The kind of a membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PartKind {
    /// The host has a replica.
    Copy,
    /// The host uses the volume over the network, and counts for quorum.
    Diskless,
    /// The host was removed. Its node ID stays reserved.
    Gone,
}

/// The progress of initialization. It never goes back, so a volume is formatted only once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub enum Birth {
    /// No replica has a data generation yet.
    Unborn,
    /// This host is creating the first data generation.
    Minting(String),
    /// The replicas are identical and empty.
    Minted,
    /// This host is creating the file system.
    Formatting(String),
    /// It can be used, and is never formatted again.
    Formatted,
}

/// A volume, with the version at which it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The immutable part.
    pub identity: Identity,
    /// The mutable part.
    pub state: State,
    /// Docker's id of the config.
    pub config: String,
    /// Docker's version of the config: a change names it, and is refused when there is a newer one.
    pub version: u64,
}

impl State {
    /// The members, without former ones.
    pub fn present(&self) -> impl Iterator<Item = (&str, Part)> {
        let hosts = self.hosts.iter();
        hosts
            .filter(|(_, part)| part.kind != PartKind::Gone)
            .map(|(host, part)| (host.as_str(), *part))
    }

    /// The hosts with a replica.
    pub fn copies(&self) -> impl Iterator<Item = &str> {
        self.present()
            .filter(|(_, part)| part.kind == PartKind::Copy)
            .map(|(host, _)| host)
    }

    /// The membership of a host, if it is a member.
    pub fn part(&self, host: &str) -> Option<Part> {
        self.hosts
            .get(host)
            .copied()
            .filter(|part| part.kind != PartKind::Gone)
    }

    /// Whether `mkfs` may run. That is never so again once it has completed.
    pub fn may_format(&self) -> bool {
        matches!(self.birth, Birth::Minted | Birth::Formatting(_)) && self.removal.is_none()
    }

    /// The lowest node ID that was never used.
    pub fn free_node_id(&self) -> Option<u8> {
        let taken: BTreeSet<u8> = self.hosts.values().map(|part| part.node_id).collect();
        (0..=HIGHEST_NODE_ID).find(|id| !taken.contains(id))
    }

    /// The state after a change, ready to be written.
    pub fn changed(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut next = self.clone();
        change(&mut next);
        next.turn = self.turn + 1;
        next
    }
}

/// The highest node id of DRBD 9 (drbd.conf(5)).
pub const HIGHEST_NODE_ID: u8 = 15;

impl Identity {
    /// TCP port of the resource.
    pub fn port(&self) -> u16 {
        7000 + u16::from(self.id)
    }

    /// The device that is mounted.
    pub fn device(&self) -> String {
        format!("/dev/drbd{}", self.id)
    }

    /// The logical volume below it.
    pub fn backing(&self) -> String {
        format!("/dev/{}/{}", self.group, self.name)
    }

    /// Bytes of the logical volume below a device of `size` bytes.
    pub fn backing_size(&self, size: u64) -> u64 {
        crate::room::below(size, self.peers)
    }

    /// The most bytes that DRBD's metadata takes behind a device of `size` bytes.
    pub fn notes(&self, size: u64) -> u64 {
        self.backing_size(size) - size
    }

    /// LVM's tag on it.
    pub fn tag(&self) -> String {
        format!("hive.volume.{}", self.birthmark)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_formatted_volume_is_never_formatted_again() {
        let mut state = crate::sample::pair("db", 2).state;
        for (birth, expected) in [
            (Birth::Unborn, false),
            (Birth::Formatted, false),
            (Birth::Formatting("h1".into()), true),
            (Birth::Minted, true),
        ] {
            state.birth = birth;
            assert_eq!(state.may_format(), expected);
        }
        state.removal = Some(BTreeSet::new());
        assert!(!state.may_format());
    }
}
