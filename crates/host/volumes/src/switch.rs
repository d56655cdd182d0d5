//! Switches a DRBD 8.4 volume to a snapshot, in a time that does not depend on its size.
//!
//! One compare-and-swap starts a [generation](crate::replicas) and records its [`Origin`]. Each member then replaces its
//! logical volume by a clone, as a part of reconciliation, so an interrupted switch completes by itself.
//!
//! The *source* clones the named snapshot. Its peer clones its own snapshot if that is a [`Twin`] of the source's, and
//! DRBD then sends only what the source has written since. Any other peer resyncs in full.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::record::{Origin, Record, Twin};
use crate::repair::{Action, Refusal, peer_user};
use crate::replicas;
use crate::storage::{self, Group, Snapshot, SnapshotName};
use crate::upkeep::{BLANK, Backing, Seen, Step, is_made};

/// What happens to the replicas that a snapshot replaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replaced {
    /// They become former replicas.
    Keep,
    /// They are deleted. The caller has a snapshot of them, or does not want one.
    Delete,
}

/// The DRBD metadata of a clone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Metadata {
    /// Up to date, and unrelated to any other replica.
    Unrelated,
    /// The source of a pair of twins: up to date, with a bitmap of its writes since this UUID.
    Ahead(Shared),
    /// Its peer: outdated, at this UUID.
    Behind(Shared),
}

/// What the clones of twins have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shared {
    /// The UUID of the snapshots' data in this generation.
    pub uuid: u64,
    /// The size of the DRBD device.
    pub bytes: u64,
}

/// An ID for the snapshots that are about to be taken together.
pub fn twin_id() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default().as_nanos() as u64
}

/// The actions that make a snapshot on `me` the content of the volume. They run in order under the volume's lock; each
/// after the [`Step::Write`] uses the new record.
pub fn start(
    record: &Record,
    me: &str,
    epoch: u64,
    seen: &Seen,
    group: &Group,
    name: &SnapshotName,
    replaced: Replaced,
) -> Result<Vec<Action>, Refusal> {
    let (identity, old) = (&record.identity, &record.state);
    let mut state = replicas::accept(record, me, epoch)?;
    let is_primary = seen.resource.as_ref().is_some_and(|it| it.primary);
    if let Some(user) = peer_user(record, me, epoch, seen).or(is_primary.then_some(me)) {
        return Err(Refusal::InUse(user.to_owned()));
    }
    let source = named(record, group, name).ok_or_else(|| Refusal::NoSnapshot(name.clone()))?;
    if (seen.backing.as_ref()).is_some_and(|it| !it.tags.contains(&identity.tag())) {
        return Err(Refusal::Foreign(identity.backing()));
    }
    let (generation, last) = (
        replicas::next_generation(old, epoch),
        replicas::generation(old),
    );
    if let Some(own) = state.hosts.get_mut(me) {
        own.back = generation;
    }
    // A host that has missed several switches still has the replica from before the first.
    let earlier = old.origin.as_ref().filter(|it| it.generation == last);
    let since = earlier.and_then(|it| it.replaces_since).unwrap_or(last);
    let may_delete = replaced == Replaced::Delete && old.lease.epoch == epoch;
    state.origin = Some(Origin {
        generation,
        source: me.to_owned(),
        snapshot: name.clone(),
        twin: source.twin().filter(|twin| fits(record, *twin)),
        replaces_since: may_delete.then_some(since),
    });
    let switched = Record {
        state: state.clone(),
        ..record.clone()
    };
    let mut actions = remaining(&switched, me, epoch, seen, group);
    // The resource goes down first, so that it cannot be promoted under the new record.
    let position = usize::from(seen.resource.is_some());
    actions.insert(position, Action::Step(Step::Write(Box::new(state))));
    actions.push(Action::Step(Step::Adjust));
    Ok(actions)
}

/// What is left of the last switch on `me`. After each action, the rest is what is left.
pub fn remaining(record: &Record, me: &str, epoch: u64, seen: &Seen, group: &Group) -> Vec<Action> {
    let (identity, state) = (&record.identity, &record.state);
    let (Some(origin), Some(part)) = (&state.origin, state.part(me)) else {
        return Vec::new();
    };
    let is_foreign = (seen.backing.as_ref()).is_some_and(|it| !it.tags.contains(&identity.tag()));
    // Without a listing, a snapshot would seem to be missing.
    if part.back != origin.generation
        || state.lease.epoch != epoch
        || is_foreign
        || group.0.is_empty()
    {
        return Vec::new();
    }
    let is_source = origin.source == me;
    let twin = origin.twin.filter(|twin| is_source || fits(record, *twin));
    let snapshot = match is_source {
        true => named(record, group, &origin.snapshot),
        false => {
            (group.snapshots(identity).into_iter()).find(|it| twin.is_some() && it.twin() == twin)
        }
    };
    // A second clone would claim the shared UUID again, although the source no longer tracks all writes since then.
    let used = storage::cloned_tag(origin.generation);
    let unused = snapshot.filter(|it| !it.storage.has_tag(&used));
    let mark = unused
        .as_ref()
        .map(|it| Action::TagSnapshot(it.name.clone(), used));
    let has = |tag: &str| (seen.backing.iter()).any(|it| it.tags.iter().any(|own| own == tag));
    if part.tag().is_some_and(|tag| has(&tag)) {
        return Vec::from_iter(mark);
    }
    if seen.resource.as_ref().is_some_and(|it| it.primary) {
        return Vec::new();
    }
    let is_cloned = has(BLANK) && has(&storage::generation_tag(origin.generation));
    let bytes = match (&seen.backing, &unused) {
        (Some(clone), _) if is_cloned => Some(clone.bytes),
        (_, snapshot) => snapshot.as_ref().map(|it| it.storage.bytes),
    };
    let clear = match &seen.backing {
        Some(_) if is_cloned => None,
        Some(_) if has(BLANK) => bytes.and(Some(Action::Step(Step::RemoveBacking))),
        Some(old) if is_replaced(origin, old) => {
            Some(Action::Retire(SnapshotName::replaced(origin.generation)))
        }
        Some(_) => bytes.and(Some(Action::SetAside)),
        None => None,
    };
    let mut actions = Vec::from_iter(clear);
    if let Some(bytes) = bytes.filter(|_| is_source || twin.is_some()) {
        let wanted = identity.backing_size(state.size);
        let shared = twin.map(|twin| Shared {
            uuid: twin.id.wrapping_add(origin.generation << 1),
            bytes: twin.bytes,
        });
        actions.extend(
            unused
                .filter(|_| !is_cloned)
                .map(|it| Action::Clone(it.name)),
        );
        actions.extend(
            (bytes < wanted).then_some(Action::Step(Step::ExtendBacking { bytes: wanted })),
        );
        actions.extend(mark);
        actions.push(Action::Initialize(match shared {
            None => Metadata::Unrelated,
            Some(shared) if is_source => Metadata::Ahead(shared),
            Some(shared) => Metadata::Behind(shared),
        }));
    }
    if seen.resource.is_some() && !actions.is_empty() {
        actions.insert(0, Action::Step(Step::Down));
    }
    actions
}

/// Deletes a replaced replica once its successor exists.
pub(crate) fn cleanup(record: &Record, me: &str, seen: &Seen, group: &Group) -> Option<Action> {
    seen.backing.as_ref().filter(|it| is_made(record, me, it))?;
    let mut snapshots = group.snapshots(&record.identity).into_iter();
    Some(Action::Delete(
        snapshots.find(|it| it.name.is_replaced())?.name,
    ))
}

fn named<'a>(record: &Record, group: &'a Group, name: &SnapshotName) -> Option<Snapshot<'a>> {
    let mut snapshots = group.snapshots(&record.identity).into_iter();
    snapshots.find(|it| it.name == *name && it.is_consistent())
}

/// In a volume that has grown since, the snapshots' own DRBD metadata would become data, and that differs.
fn fits(record: &Record, twin: Twin) -> bool {
    twin.bytes >= record.state.size
}

/// A replica of any other generation may have writes that the caller's snapshot lacks.
fn is_replaced(origin: &Origin, old: &Backing) -> bool {
    let generation = storage::generation_of(&old.tags);
    (origin.replaces_since).is_some_and(|since| (since..origin.generation).contains(&generation))
}
