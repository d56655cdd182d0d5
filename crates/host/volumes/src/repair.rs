//! What a host does with former replicas and snapshots of a DRBD 8.4 volume, and how it accepts a replica.
//!
//! [`next`] is a part of [`decide`](crate::decision::decide). It has no action for a volume that has its original
//! replicas and no snapshots.

use std::fmt;

use crate::record::{Module, Record};
use crate::replicas;
use crate::seen::DiskState;
use crate::storage::{self, Group, Kind, SnapshotName};
use crate::switch::{self, Metadata};
use crate::upkeep::{self, BLANK, Seen, Step, is_made};

/// In hundredths of a percent. Beyond this a resync continues without its snapshot, since a full pool fails all volumes.
const CRITICAL_POOL_USAGE: u32 = 9500;

/// A change on a host.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// A step of reconciliation.
    Step(Step),
    /// Renames the logical volume, whose resource is down, to a [`Kind::Former`] snapshot.
    SetAside,
    /// Renames a [`Kind::Resync`] snapshot to a [`Kind::Former`] one, which is not deleted automatically.
    Keep(SnapshotName),
    /// Adds a tag to the logical volume.
    Tag(String),
    /// Deletes a snapshot.
    Delete(SnapshotName),
    /// Renames the logical volume, whose resource is down, to this snapshot.
    Retire(SnapshotName),
    /// Creates the logical volume from a snapshot, tagged [`BLANK`] and with the generation of the host's membership.
    Clone(SnapshotName),
    /// Adds a tag to a snapshot.
    TagSnapshot(SnapshotName, String),
    /// Writes the resource file and this metadata, then exchanges [`BLANK`] for the tag of the host's membership.
    Initialize(Metadata),
    /// Marks the DRBD metadata as up to date, with a new UUID that is unrelated to that of any other replica.
    Declare,
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Step(step) => step.fmt(f),
            Self::SetAside => f.write_str("setting the former replica aside"),
            Self::Keep(name) => write!(f, "keeping snapshot {name} as a former replica"),
            Self::Tag(_) => f.write_str("tagging the logical volume"),
            Self::Delete(name) => write!(f, "deleting snapshot {name}"),
            Self::Clone(name) => write!(f, "restoring snapshot {name}"),
            Self::Retire(_) => f.write_str("retiring the replaced replica"),
            Self::TagSnapshot(name, _) => write!(f, "tagging snapshot {name}"),
            Self::Initialize(_) => f.write_str("writing the clone's DRBD metadata"),
            Self::Declare => f.write_str("marking the replica up to date"),
        }
    }
}

/// What takes precedence over reconciliation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// This action, then observe again. If an [`Action::Delete`] fails, reconciliation may continue.
    Do(Action),
    /// This result.
    Instead(upkeep::Next),
}

/// Whether the swarm has forgotten a change of replicas that this disk has seen. The record's pair may then lack
/// acknowledged writes even if both of its replicas agree.
pub fn is_forgotten(record: &Record, epoch: u64, group: &Group) -> bool {
    record.state.lease.epoch != epoch
        && group.generation(&record.identity) > replicas::generation(&record.state)
}

/// The next action of host `me`. The resource in `seen` must have been observed after the snapshots in `group`.
pub fn next(record: &Record, me: &str, epoch: u64, seen: &Seen, group: &Group) -> Option<Next> {
    if record.identity.module != Module::Drbd84 {
        return None;
    }
    if record.state.removal.is_some() {
        let snapshot = group.snapshots(&record.identity).into_iter().next()?;
        return Some(Next::Do(Action::Delete(snapshot.name)));
    }
    if replicas::predates(&record.state, epoch, group.generation(&record.identity)) {
        let why = "the swarm returned an outdated record".to_owned();
        return Some(Next::Instead(upkeep::Next::Wait(why)));
    }
    let switch = || {
        switch::remaining(record, me, epoch, seen, group)
            .into_iter()
            .next()
    };
    superseded_snapshot(record, me, seen, group)
        .or_else(|| switch().map(Next::Do))
        .or_else(|| former_replica(record, me, seen))
        .or_else(|| no_space(record, me, seen, group))
        .or_else(|| untagged(record, me, seen))
        .or_else(|| resync_snapshot(record, seen, group))
        .or_else(|| switch::cleanup(record, me, seen, group).map(Next::Do))
}

/// If other data was accepted before a resync ended, its snapshot is all that is left of the former replica.
fn superseded_snapshot(record: &Record, me: &str, seen: &Seen, group: &Group) -> Option<Next> {
    let tag = record.state.part(me)?.tag()?;
    if seen.backing.as_ref()?.tags.contains(&tag) {
        return None;
    }
    let mut snapshots = group.snapshots(&record.identity).into_iter();
    let snapshot = snapshots.find(|snapshot| snapshot.name.kind() == Kind::Resync)?;
    Some(Next::Do(Action::Keep(snapshot.name)))
}

/// A replica that the record no longer means may have writes that exist nowhere else, so it is never overwritten.
fn former_replica(record: &Record, me: &str, seen: &Seen) -> Option<Next> {
    let backing = seen.backing.as_ref()?;
    if !backing.tags.contains(&record.identity.tag()) {
        return None;
    }
    let is_blank = backing.tags.iter().any(|tag| tag == BLANK);
    let step = |step| Some(Next::Instead(upkeep::Next::Do(step)));
    if record.state.part(me).is_none() {
        // Reconciliation takes the resource down first.
        return match (seen.file.is_none() && seen.resource.is_none(), is_blank) {
            (false, _) => None,
            (true, true) => step(Step::RemoveBacking),
            (true, false) => Some(Next::Do(Action::SetAside)),
        };
    }
    if is_blank || is_made(record, me, backing) {
        return None;
    }
    match &seen.resource {
        None => Some(Next::Do(Action::SetAside)),
        Some(resource) if !resource.primary => step(Step::Down),
        Some(resource) if seen.mount.is_none() && !resource.suspended => step(Step::Demote),
        Some(_) => Some(Next::Instead(upkeep::Next::Wait(format!(
            "the replica on {me} has been superseded, and is set aside when its containers stop"
        )))),
    }
}

/// A full resync beside a former replica must not fill the pool.
fn no_space(record: &Record, me: &str, seen: &Seen, group: &Group) -> Option<Next> {
    let (identity, state) = (&record.identity, &record.state);
    if seen.backing.is_some() || state.part(me).is_none() || state.lease.current.contains(me) {
        return None;
    }
    let mut snapshots = group.snapshots(identity).into_iter();
    let former = snapshots.find(|snapshot| snapshot.name.kind() == Kind::Former)?;
    let is_full = !group.has_space(&identity.pool, former.storage.allocated());
    is_full.then(|| {
        Next::Instead(upkeep::Next::Stuck(format!(
            "the thin pool on {me} has no space for a new replica beside the former one; if that is not needed, run \
             `hive volumes snapshot delete {} {} --on {me}`",
            identity.name, former.name
        )))
    })
}

fn untagged(record: &Record, me: &str, seen: &Seen) -> Option<Next> {
    let generation = Some(replicas::generation(&record.state)).filter(|n| *n > 0)?;
    let tag = storage::generation_tag(generation);
    let backing = seen.backing.as_ref()?;
    let is_member = record.state.part(me).is_some() && is_made(record, me, backing);
    (is_member && !backing.tags.contains(&tag)).then_some(Next::Do(Action::Tag(tag)))
}

fn resync_snapshot(record: &Record, seen: &Seen, group: &Group) -> Option<Next> {
    let mut snapshots = group.snapshots(&record.identity).into_iter();
    let snapshot = snapshots.find(|snapshot| snapshot.name.kind() == Kind::Resync)?;
    let resource = seen.resource.as_ref()?;
    let has_source = (resource.peers.values())
        .any(|peer| peer.connection.is_up() && peer.disk == DiskState::UpToDate);
    let is_critical = group.pool_usage(&record.identity.pool) > Some(CRITICAL_POOL_USAGE);
    let is_spent = resource.disk == DiskState::UpToDate || (is_critical && has_source);
    is_spent.then_some(Next::Do(Action::Delete(snapshot.name)))
}

/// Why a host does not accept a replica or snapshot.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The record does not allow it.
    #[error(transparent)]
    Record(#[from] replicas::Error),
    /// A container uses the volume.
    #[error("it is in use on {0}; stop its services first")]
    InUse(String),
    /// The replica holds no whole file system.
    #[error("{0} has no consistent replica of it")]
    Inconsistent(String),
    /// There is no such snapshot, or it holds no whole file system.
    #[error("it has no consistent snapshot {0} on this host")]
    NoSnapshot(SnapshotName),
    /// Another logical volume has the replica's name.
    #[error("{0} belongs to something else; rename it with `lvrename`")]
    Foreign(String),
}

/// The peer that uses the volume, or is about to.
pub(crate) fn peer_user<'a>(
    record: &'a Record,
    me: &str,
    epoch: u64,
    seen: &'a Seen,
) -> Option<&'a str> {
    let (resource, lease) = (seen.resource.as_ref()?, &record.state.lease);
    let is_connected = resource.peers.values().any(|peer| peer.connection.is_up());
    // A connected holder is about to promote, unless the record is from an earlier epoch.
    let holder = lease.holder.as_deref();
    let holder = holder.filter(|host| *host != me && lease.epoch == epoch && is_connected);
    resource.user().or(holder)
}

/// The actions that make the replica on `me` the content of the volume. They run in order under the volume's lock; each
/// after the [`Step::Write`] uses the new record. If they are interrupted, the volume is as before, accepted, or
/// unusable until this is repeated.
pub fn accept(record: &Record, me: &str, epoch: u64, seen: &Seen) -> Result<Vec<Action>, Refusal> {
    let state = replicas::accept(record, me, epoch)?;
    if let Some(user) = peer_user(record, me, epoch, seen) {
        return Err(Refusal::InUse(user.to_owned()));
    }
    let is_own = record.state.part(me).is_some()
        && (seen.backing.as_ref()).is_some_and(|backing| is_made(record, me, backing));
    let replica = seen.resource.as_ref().map(crate::inspection::Replica::from);
    let Some(replica) = replica.filter(|replica| is_own && replica.is_consistent()) else {
        return Err(Refusal::Inconsistent(me.to_owned()));
    };
    let tag = Action::Tag(storage::generation_tag(replicas::generation(&state)));
    let write = Action::Step(Step::Write(Box::new(state)));
    if replica.primary {
        // It cannot become the target of a resync, and the fence gives it a new UUID.
        return Ok(vec![write, tag]);
    }
    let [down, file, adjust] = [Step::Down, Step::WriteFile, Step::Adjust].map(Action::Step);
    Ok(vec![down, write, tag, Action::Declare, file, adjust])
}
