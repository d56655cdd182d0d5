//! What is not done, and what a person can do instead.

use crate::bytes::Bytes;
use crate::file_system::FileSystem;
use crate::name::{NameError, VolumeName};
use crate::record::{PartKind, Record};

use super::{Site, Wanted};

/// Everything that is refused; nothing was done.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", lines(.0))]
pub struct Refused(pub Vec<Refusal>);

fn lines(refusals: &[Refusal]) -> String {
    let lines: Vec<String> = refusals.iter().map(Refusal::to_string).collect();
    lines.join("\n")
}

/// Why a volume is not made, changed or removed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Not a name.
    #[error("{declared}: {cause}")]
    Name {
        /// Where it is declared.
        declared: String,
        /// Why not.
        cause: NameError,
    },
    /// Two declarations that differ.
    #[error(
        "volume {name} is declared differently at {first} and {other}; declare it once, and \
         mount it elsewhere by its name"
    )]
    Twice {
        /// The volume.
        name: String,
        /// Where.
        first: String,
        /// And where.
        other: String,
    },
    /// Not a file system that hive can make.
    #[error(
        "volume {name} can't be formatted with {found:?}; use `xfs`, or `ext4` for small volumes"
    )]
    UnknownFileSystem {
        /// The volume.
        name: VolumeName,
        /// What was asked for.
        found: String,
    },
    /// No room for a file system.
    #[error(
        "volume {name} has size {}, but {} needs at least {}{}",
        Bytes(*.size), .file_system.name(), Bytes(.file_system.smallest()), way_out(*.file_system)
    )]
    TooSmall {
        /// The volume.
        name: VolumeName,
        /// Bytes asked for.
        size: u64,
        /// The file system.
        file_system: FileSystem,
    },
    /// Larger than a pool.
    #[error(
        "volume {name} needs {} including DRBD metadata, but the pool of {host} has only {}; use \
         a smaller `size`, or list {host} in `diskless`",
        Bytes(*.needed), Bytes(*.pool)
    )]
    TooLarge {
        /// The volume.
        name: VolumeName,
        /// Bytes of the logical volume.
        needed: u64,
        /// The host.
        host: String,
        /// Bytes of its pool.
        pool: u64,
    },
    /// Nobody keeps it.
    #[error(
        "volume {name} would have no replica: every node is listed in `diskless` or has no disk for mirrored volumes"
    )]
    NoCopy {
        /// The volume.
        name: VolumeName,
    },
    /// A pair of one.
    #[error(
        "volume {name} needs two hosts with a disk for mirrored volumes, since `module: kernel` \
         mirrors between two; add one, use another `module`, or remove this stage from \
         `available_on` in its `drbd` to make it a local volume"
    )]
    OneDisk {
        /// The volume.
        name: VolumeName,
    },
    /// The data would go with the host.
    #[error(
        "all replicas of volume {name} are on hosts that are lost or no longer in the inventory; put one \
         of them back until another host has a replica, or see `hive doctor volumes`"
    )]
    LastCopy {
        /// The volume.
        name: VolumeName,
    },
    /// Only hosts that leave have all of it.
    #[error(
        "volume {name} has writes that exist only on {gone}, which is no longer in the \
         inventory; put it back until they are resynced. If its disk is permanently lost, `hive \
         build-volumes --lost {lost}` discards them"
    )]
    LastWrites {
        /// The volume.
        name: VolumeName,
        /// Hosts that leave, in words.
        gone: String,
        /// The same for the option.
        lost: String,
    },
    /// Nobody who stays is known to have all of it.
    #[error(
        "volume {name} would lose hosts while no remaining host ({stay}) reports an up-to-date \
         replica; put them back until `hive volumes` shows one. If their disks are permanently \
         lost, `hive build-volumes --lost {lost}` discards the writes that only they had"
    )]
    NoWholeCopy {
        /// The volume.
        name: VolumeName,
        /// Hosts with a copy that stay, in words.
        stay: String,
        /// Hosts that leave, for the option.
        lost: String,
    },
    /// Containers use it on a host that is to be left out.
    #[error(
        "volume {name} is in use on {host}, which is not in the inventory any more; have its containers run elsewhere first, with `docker node update --availability drain {host}` on a manager"
    )]
    UsedWhereItLeaves {
        /// The volume.
        name: VolumeName,
        /// The host.
        host: String,
    },
    /// The only host for a second copy has an old one.
    #[error(
        "volume {name} has one replica, and {host} cannot take a second while it has a stale \
         one; remove that on {host} first, with `lvremove {group}/{name}`"
    )]
    OldCopy {
        /// The volume.
        name: VolumeName,
        /// Its volume group.
        group: String,
        /// The host.
        host: String,
    },
    /// A host comes back whose old copy may be all that is left.
    #[error(
        "volume {name}: adding {host} back would erase its old replica, but no other host \
         reports an up-to-date one; wait until `hive volumes` shows one. If none is left, {host} \
         has the data as of its removal: `mount -t xfs -o ro /dev/{group}/{name} /mnt` (or `-t \
         ext4`)"
    )]
    MaybeLast {
        /// The volume.
        name: VolumeName,
        /// Its volume group.
        group: String,
        /// The host.
        host: String,
    },
    /// The name of what all volumes lie in.
    #[error("volume {name} can't have the same name as its thin pool; choose another name")]
    PoolName {
        /// The volume.
        name: VolumeName,
    },
    /// Not a device id.
    #[error(
        "volume {name} has the device id {id}; 1 to 255 are possible, so a stage has 255 mirrored volumes at most"
    )]
    Id {
        /// The volume.
        name: VolumeName,
        /// The id.
        id: u16,
    },
    /// Two volumes with one device.
    #[error(
        "volume {name} requests device id {id}, which volume {other} has; omit `device_id` to get a free one"
    )]
    IdTaken {
        /// The volume.
        name: VolumeName,
        /// The id.
        id: u8,
        /// Who has it.
        other: VolumeName,
    },
    /// More hosts than DRBD counts.
    #[error(
        "volume {name} has no free peer slot: DRBD allows 16 hosts, including former ones, and \
         its metadata was created for fewer replicas; list the host in `diskless`, or recreate \
         the volume from a backup"
    )]
    ManyHosts {
        /// The volume.
        name: VolumeName,
    },
    /// Docker has another volume of that name.
    #[error(
        "volume {name} can't be mirrored, since docker on {host} has a volume of driver {driver} under this name; to keep its data, run `hive volumes convert {name}` if the swarm has one node, or else choose another name (`name` in a stack), and the deployment shows how to import it; otherwise remove it with `docker volume rm {name}` there"
    )]
    Clash {
        /// The volume.
        name: VolumeName,
        /// The host.
        host: String,
        /// The driver.
        driver: String,
    },
    /// Smaller than before.
    #[error(
        "volume {name} can't shrink from {before} to {}; put {before} back, or create a smaller \
         volume under another name and copy the data",
        Bytes(*.size), before = Bytes(*.before)
    )]
    Shrinks {
        /// The volume.
        name: VolumeName,
        /// Bytes that it has.
        before: u64,
        /// Bytes asked for.
        size: u64,
    },
    /// Something that is for life.
    #[error(
        "volume {name}: {what} can't change from {before} to {after}; put {before} back, or \
         create a new volume under another name and copy the data"
    )]
    Fixed {
        /// The volume.
        name: VolumeName,
        /// What.
        what: &'static str,
        /// As it is.
        before: String,
        /// As asked for.
        after: String,
    },
    /// Something uses it.
    #[error(
        "volume {name} is used by {users}; remove that first: `hive deploy-services -D -l SERVICE`"
    )]
    Used {
        /// The volume.
        name: VolumeName,
        /// By whom, in words.
        users: String,
    },
}

fn way_out(file_system: FileSystem) -> &'static str {
    match file_system {
        FileSystem::Xfs => "; use `fstype: ext4`, or a larger `size`",
        FileSystem::Ext4 => "; use a larger `size`",
    }
}

/// What can't change.
pub(super) fn of_change(
    want: &Wanted,
    file_system: FileSystem,
    site: &Site,
    record: &Record,
) -> Result<(), Refusal> {
    let identity = &record.identity;
    let name = || identity.name.clone();
    let fixed = |what, before: String, after: String| match before == after {
        true => Ok(()),
        false => Err(Refusal::Fixed {
            name: name(),
            what,
            before,
            after,
        }),
    };
    if want.size < record.state.size {
        return Err(Refusal::Shrinks {
            name: name(),
            before: record.state.size,
            size: want.size,
        });
    }
    fixed(
        "the file system",
        identity.file_system.name().to_owned(),
        file_system.name().to_owned(),
    )?;
    fixed(
        "the device id",
        identity.id.to_string(),
        want.id.to_string(),
    )?;
    if let Some(group) = &want.group {
        fixed("the volume group", identity.group.clone(), group.clone())?;
    }
    fixed(
        "the DRBD module",
        format!("{:?}", identity.module).to_lowercase(),
        format!("{:?}", site.module).to_lowercase(),
    )?;
    // A copy that goes, or comes to a host that had none, is a resync that is not made yet.
    for (host, part) in record.state.present() {
        let Some(hive) = site.hosts.get(host) else {
            continue;
        };
        let kind = match hive.disk.is_some() && !want.diskless.contains(host) {
            true => PartKind::Copy,
            false => PartKind::Diskless,
        };
        let words = |kind| match kind {
            PartKind::Copy => format!("a replica on {host}"),
            PartKind::Diskless | PartKind::Gone => format!("no replica on {host}"),
        };
        fixed("on its hosts", words(part.kind), words(kind))?;
    }
    Ok(())
}
