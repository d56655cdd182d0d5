//! Reconciliation: the next step from a host's state of a volume towards the swarm's record.
//!
//! The caller reads the record, *then* observes the host, executes one step, and repeats. A step may be interrupted
//! anywhere; the next observation shows what is left of it. The order of the steps gives these guarantees:
//!
//! - All replicas are connected before one host creates their first data generation.
//! - A host formats only as primary, using a record that it read after its promotion.
//! - Metadata is created only on a logical volume tagged [`BLANK`], so unreadable metadata never passes for new.
//! - Data is removed only if the record says that the volume is being removed.

mod initialization;
mod non_member;
mod removal;
mod replica;

pub use replica::{is_attached, is_made, released, spares};

use std::fmt;

use crate::lease::{self, Link, View};
use crate::record::{Birth, PartKind, Record, State};
use crate::seen::Resource;

/// A host's state of a volume, observed after the record was read.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Seen {
    /// The logical volume of that name in the record's group.
    pub backing: Option<Backing>,
    /// The volume group does not exist: its disk is missing or not ready yet.
    pub no_group: bool,
    /// The text of the resource file.
    pub file: Option<String>,
    /// The resource, if it is up.
    pub resource: Option<Resource>,
    /// Bytes of `/dev/drbdN`, if it is up and can be read.
    pub device: Option<u64>,
    /// The mounted file system, if it is mounted.
    pub mount: Option<Mount>,
    /// Containers that use it, or are about to.
    pub users: usize,
    /// The Docker volume of that name.
    pub docker: DockerVolume,
    /// A peer with [leftover](crate::seen::left_over::LeftOver) out-of-sync blocks that [may be
    /// cleared](crate::peers::may_clear_out_of_sync).
    pub left_over: Option<String>,
    /// A secondary from which this replica's resync is [stalled](crate::seen::standstill::Standstill).
    pub stands_still: Option<String>,
    /// This replica is resyncing, and has received no data yet.
    pub nothing_came: bool,
    /// A peer with which the bitmap exchange is [stalled](crate::peers::stalled_bitmap_exchange), so that this replica
    /// must be recreated.
    pub half_agreed: Option<String>,
}

/// A logical volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backing {
    /// Its bytes.
    pub bytes: u64,
    /// LVM's tags on it.
    pub tags: Vec<String>,
    /// Whether it has a device.
    pub active: bool,
}

/// The tag of a logical volume that needs new metadata. It is set when the volume is created, in the same LVM command,
/// or before a replica is discarded, and is removed once the metadata is written.
pub const BLANK: &str = "hive.blank";

/// A mounted file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mount {
    /// The device's size in bytes when the file system was last grown.
    pub grown_to: u64,
}

/// What Docker has under the volume's name on this host.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum DockerVolume {
    /// Nothing.
    #[default]
    Absent,
    /// A volume of hive's driver.
    Ours,
    /// A volume of this other driver.
    Foreign(String),
}

/// The context of a decision: this host, the swarm and the peer.
#[derive(Debug, Clone, Copy)]
pub struct Here<'a> {
    /// Short name of this host.
    pub me: &'a str,
    /// The epoch of the swarm.
    pub epoch: u64,
    /// The wanted resource file.
    pub file: &'a str,
    /// A member for which this host's seed has no address.
    pub stranger: Option<&'a str>,
    /// As in [`View::peer_agrees`].
    pub peer_agrees: bool,
    /// As in [`View::peer_is_met`].
    pub peer_is_met: bool,
    /// As in [`View::holder_down`].
    pub holder_down: bool,
}

/// A change on a host, or of the record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// `lvcreate`: a thin volume with [`BLANK`] and the record's tag, in one command.
    CreateBacking {
        /// Its bytes.
        bytes: u64,
    },
    /// `lvchange --activate y`: udev has it done when the disk appears, once.
    Activate,
    /// `lvextend`.
    ExtendBacking {
        /// Its bytes from then on.
        bytes: u64,
    },
    /// `drbdadm create-md --force`, then remove [`BLANK`].
    CreateMetaData,
    /// Replace the resource file, with mode 0600. If the resource is up, this includes `drbdadm adjust`, and the file
    /// differs from the wanted one until that has succeeded, since DRBD does not report all options in effect.
    WriteFile,
    /// `drbdadm adjust`, which attaches and connects as the file says.
    Adjust,
    /// `drbdadm adjust`, for a `StandAlone` connection of DRBD 9.
    ConnectAgain,
    /// `drbdadm connect --discard-my-data`.
    ConnectAndDiscard,
    /// `drbdadm disconnect NAME:PEER`, then `drbdadm connect`. DRBD drops the out-of-sync bits between `UpToDate`
    /// replicas of one generation, and continues a resync.
    ConnectAnew {
        /// The peer.
        peer: String,
        /// The problem that this fixes.
        against: Against,
    },
    /// `drbdsetup invalidate --reset-bitmap=no`: resync the out-of-sync blocks from a peer.
    FillMarked {
        /// The peer.
        peer: String,
    },
    /// `drbdsetup invalidate-remote --reset-bitmap=no`: resync the out-of-sync blocks to a peer.
    GiveMarked {
        /// The peer.
        peer: String,
    },
    /// Tag the logical volume [`BLANK`], then `drbdadm down`. The replica gets new metadata and a full resync.
    MakeAnew,
    /// `drbdadm new-current-uuid --clear-bitmap NAME/0`. A single DRBD 8.4 replica is marked up to date instead.
    Mint,
    /// `drbdadm primary`. With DRBD 8.4, first write [`lease::acquire`] at a version read just now.
    Promote,
    /// Write [`Birth::Formatting`] at a version read just now, run `mkfs`, and write [`Birth::Formatted`]. It is one
    /// step, since a partial file system looks like a complete one. The host must be primary.
    Format,
    /// `drbdadm secondary`.
    Demote,
    /// `drbdadm -- --assume-clean resize`. The new part of a thin volume is zero on all hosts, and the former metadata
    /// area is zeroed. One host must be primary.
    Resize,
    /// `xfs_growfs` or `resize2fs`.
    GrowFileSystem,
    /// `docker volume create --driver drbd`.
    CreateDockerVolume,
    /// `docker volume rm`.
    RemoveDockerVolume,
    /// `drbdadm down`.
    Down,
    /// `lvremove`.
    RemoveBacking,
    /// Delete the resource file.
    RemoveFile,
    /// Write this state, at the version of the record that was read.
    Write(Box<State>),
    /// Delete the record, once all hosts have removed the volume.
    Forget,
}

/// The problem that reconnecting fixes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Against {
    /// Out-of-sync bits that a resync left on identical blocks.
    Marks,
    /// A stalled resync.
    Standstill,
}

/// The result of [`next`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// This step, then observe again.
    Do(Step),
    /// Another host must act first, for this reason.
    Wait(String),
    /// The operator must act. The message has the cause and the next step.
    Stuck(String),
    /// The volume is reconciled.
    Settled,
}

/// The next step of `here.me` for a volume.
pub fn next(record: &Record, here: &Here<'_>, seen: &Seen) -> Next {
    if record.state.removal.is_some() {
        return removal::next(record, here, seen);
    }
    let Some(part) = record.state.part(here.me) else {
        return non_member::next(record, here, seen);
    };
    let steps = [
        replica::release,
        replica::backing,
        replica::up,
        replica::half_agreed,
        replica::connections,
        replica::standstill,
        replica::lease,
        initialization::next,
        // Growing the device zeroes the area behind the file system, so that must fill its device first.
        replica::file_system_size,
        replica::device_size,
        replica::idle,
        replica::left_over,
        docker,
    ];
    let chosen = match part.kind {
        PartKind::Copy => &steps[..],
        // A diskless member has no logical volume.
        PartKind::Diskless | PartKind::Gone => &[
            replica::up,
            replica::connections,
            initialization::wait,
            replica::file_system_size,
            replica::idle,
            docker,
        ][..],
    };
    let unknown_member = unknown_member(record, here);
    // Initialization needs all members.
    if record.state.birth != Birth::Formatted
        && let Some(stuck) = unknown_member
    {
        return stuck;
    }
    let mut steps = chosen.iter();
    let next = steps.find_map(|step| step(record, here, seen));
    next.or(unknown_member).unwrap_or(Next::Settled)
}

fn unknown_member(record: &Record, here: &Here<'_>) -> Option<Next> {
    let (host, name) = (here.stranger?, &record.identity.name);
    Some(Next::Stuck(format!(
        "{host} is a member of volume {name}, but the seed of {} has no address for it; if \
         {host} was removed from the inventory, run `hive build-volumes`, and if it is new, give \
         {} a new seed (`hive seed`)",
        here.me, here.me
    )))
}

/// The message of a host whose [volume group is missing](Seen::no_group).
fn no_group(record: &Record, here: &Here<'_>) -> String {
    format!(
        "volume group {} is missing on {}: its disk is absent or not ready yet",
        record.identity.group, here.me
    )
}

fn docker(record: &Record, _: &Here<'_>, seen: &Seen) -> Option<Next> {
    match &seen.docker {
        DockerVolume::Ours => None,
        DockerVolume::Absent => Some(Next::Do(Step::CreateDockerVolume)),
        DockerVolume::Foreign(driver) => {
            let name = &record.identity.name;
            let keep = match crate::replicas::is_single(&record.state) {
                true => format!("move its data there with `hive volumes convert {name}`, or "),
                false => String::new(),
            };
            Some(Next::Stuck(format!(
                "docker has a volume {name} of driver {driver} on this host, so containers would not get the mirrored one; {keep}remove it with `docker volume rm {name}` when its data are not needed"
            )))
        }
    }
}

/// The lease protocol's view of a host with a replica; `None` while the resource is down.
pub fn view<'a>(record: &Record, here: &Here<'a>, seen: &Seen) -> Option<View<'a>> {
    let resource = seen.resource.as_ref()?;
    let peer = record.state.copies().find(|host| *host != here.me);
    let peer = peer.and_then(|peer| resource.peers.get(peer));
    let link = peer.map_or(Link::Cut, Link::from);
    // A replica that came up without its peer is only `Consistent`, since DRBD cannot know whether it is outdated.
    // Raft knows, and the fence of the promotion makes it `UpToDate`.
    let by_raft = resource.disk == crate::seen::DiskState::Consistent
        && link == Link::Cut
        && record.state.lease.current.contains(here.me);
    Some(View {
        me: here.me,
        epoch: here.epoch,
        link,
        up_to_date: resource.disk == crate::seen::DiskState::UpToDate || by_raft,
        peer_agrees: here.peer_agrees,
        peer_is_met: here.peer_is_met,
        holder_down: here.holder_down,
    })
}

/// Whether this host is a suspended primary from which another host has taken over.
pub fn must_restart(record: &Record, here: &Here<'_>, seen: &Seen) -> bool {
    use crate::record::Module;
    use crate::seen::Connection;
    let Some(resource) = &seen.resource else {
        return false;
    };
    let refused = |peer: &crate::seen::Peer| peer.connection == Connection::StandAlone;
    let refused = resource.peers.values().any(refused);
    record.identity.module == Module::Drbd84
        && resource.primary
        && resource.suspended
        && lease::overtaken(&record.state, here.me, here.epoch, refused)
}

impl fmt::Display for Step {
    /// The progress message.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = match self {
            Self::CreateBacking { .. } => "creating the logical volume",
            Self::Activate => "activating the logical volume",
            Self::ExtendBacking { .. } => "extending the logical volume",
            Self::CreateMetaData => "writing DRBD metadata",
            Self::WriteFile => "writing DRBD's configuration",
            Self::Adjust => "bringing the resource up",
            Self::ConnectAgain => {
                "reconnecting a standalone peer (for a split brain, see `hive doctor volumes`)"
            }
            Self::ConnectAndDiscard => "connecting and resyncing from the peer",
            Self::ConnectAnew { against, .. } => match against {
                Against::Marks => "reconnecting to clear leftover out-of-sync blocks",
                Against::Standstill => "reconnecting because a resync is stalled",
            },
            Self::FillMarked { .. } => "resyncing leftover out-of-sync blocks from the primary",
            Self::GiveMarked { .. } => {
                "resyncing leftover out-of-sync blocks to a peer that does not track them"
            }
            Self::MakeAnew => {
                "detaching this replica to resync it, because the bitmap exchange is stalled"
            }
            Self::Mint => "initializing all replicas",
            Self::Promote => "promoting the volume",
            Self::Format => "creating the file system",
            Self::Demote => "demoting the volume",
            Self::Resize => "resizing the DRBD device",
            Self::GrowFileSystem => "growing the file system",
            Self::CreateDockerVolume => "creating the Docker volume",
            Self::RemoveDockerVolume => "removing the Docker volume",
            Self::Down => "taking the resource down",
            Self::RemoveBacking => "removing the logical volume",
            Self::RemoveFile => "removing DRBD's configuration",
            Self::Write(_) => "writing the swarm's record",
            Self::Forget => "removing the swarm's record",
        };
        f.write_str(words)
    }
}

#[cfg(test)]
mod tests;
