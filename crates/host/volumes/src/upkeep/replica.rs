//! The steps for a host's replica: its logical volume, connections, size and lease.

use super::{Against, BLANK, Backing, Here, Next, Seen, Step, no_group, view};
use crate::lease;
use crate::record::{Birth, Module, Part, PartKind, Record, State};
use crate::seen::{Connection, DiskState, Resource};

/// The state in which `me` has released the lease of a DRBD 8.4 volume that is down there. Other hosts must not wait
/// for a replica that may never come up again.
pub fn released(record: &Record, me: &str, seen: &Seen) -> Option<State> {
    let unused = seen.resource.is_none() && seen.mount.is_none();
    let fit = unused && record.identity.module == Module::Drbd84;
    lease::release(&record.state, me).filter(|_| fit)
}

pub(super) fn release(record: &Record, here: &Here<'_>, seen: &Seen) -> Option<Next> {
    let free = released(record, here.me, seen)?;
    Some(Next::Do(Step::Write(Box::new(free))))
}

/// Handles a current replica whose logical volume is missing. It must stop being current before it is recreated. If it
/// is the only current one, a resync would silently bring back old data.
fn missing_replica(record: &Record, here: &Here<'_>, seen: &Seen) -> Option<Next> {
    let (state, name) = (&record.state, &record.identity.name);
    let current = &state.lease.current;
    // An unformatted volume has no data to lose.
    if state.birth != Birth::Formatted || !current.contains(here.me) {
        return None;
    }
    // The disk may only be late.
    if seen.no_group {
        return Some(Next::Wait(no_group(record, here)));
    }
    if current.len() > 1 {
        let left = state.changed(|next| {
            next.lease.current.remove(here.me);
        });
        return Some(Next::Do(Step::Write(Box::new(left))));
    }
    if crate::replicas::is_single(state) {
        return Some(Next::Stuck(format!(
            "the only replica of volume {name} is missing on {}. Put its disk back. If that is permanently lost, \
             `hive doctor volumes` shows how to restore the backup",
            here.me
        )));
    }
    let others = state.copies().filter(|host| *host != here.me);
    let others: Vec<&str> = others.collect();
    let (me, others) = (here.me, others.join(" and "));
    Some(Next::Stuck(format!(
        "the replica of volume {name} on {me} is missing, and it was the only one with all \
         writes: {others} lacks some. Put the old disk of {me} back. If it is permanently lost, \
         `hive doctor volumes` shows how to continue with the data that is left"
    )))
}

/// The logical volume must belong to this volume, be large enough, and have metadata.
pub(super) fn backing(record: &Record, here: &Here<'_>, seen: &Seen) -> Option<Next> {
    let identity = &record.identity;
    let bytes = identity.backing_size(record.state.size);
    let Some(backing) = &seen.backing else {
        if seen
            .resource
            .as_ref()
            .is_some_and(|r| r.disk != DiskState::Diskless)
        {
            return Some(Next::Wait(format!(
                "{} is in use and LVM does not show it; looking again",
                identity.backing()
            )));
        }
        let create = Next::Do(Step::CreateBacking { bytes });
        return Some(missing_replica(record, here, seen).unwrap_or(create));
    };
    if !backing.tags.contains(&identity.tag()) {
        let whose = match backing.tags.iter().any(|t| t.starts_with("hive.volume.")) {
            true => "an earlier volume of that name",
            false => "something that hive did not make",
        };
        let path = identity.backing();
        let (group, name) = (&identity.group, &identity.name);
        return Some(Next::Stuck(format!(
            "{path} on {} is {whose}, and stays as it is; if it has this volume's data, see `hive doctor volumes`; otherwise move it away with `lvrename {group} {name} {name}-old`, or remove it with `lvremove {group}/{name}`, each after `drbdadm down {name}` if DRBD still has it",
            here.me
        )));
    }
    if !backing.active {
        return Some(Next::Do(Step::Activate));
    }
    if backing.bytes < bytes {
        return Some(Next::Do(Step::ExtendBacking { bytes }));
    }
    // `drbdadm` finds the logical volume through the file.
    if let Some(next) = file(record, here, seen) {
        return Some(next);
    }
    if !is_blank(backing) {
        let old = !is_of_membership(record, here.me, backing);
        return old.then_some(Next::Do(Step::MakeAnew));
    }
    match &seen.resource {
        None => Some(Next::Do(Step::CreateMetaData)),
        // It is recreated after its demotion.
        Some(resource) if resource.primary => None,
        Some(_) => Some(Next::Do(Step::Down)),
    }
}

/// The resource file. A primary that was removed from the volume writes until its containers stop, and stays connected
/// until then so that this replica gets those writes.
fn file(record: &Record, here: &Here<'_>, seen: &Seen) -> Option<Next> {
    if seen.file.as_deref() == Some(here.file) {
        return None;
    }
    let leaving = seen
        .resource
        .as_ref()
        .and_then(|resource| removed_primary(record, resource));
    Some(match leaving {
        Some(host) => Next::Wait(format!(
            "{host} was removed from volume {} but still uses it; it is released when its containers stop",
            record.identity.name
        )),
        None => Next::Do(Step::WriteFile),
    })
}

/// A primary that is no longer a member. DRBD 8.4 does not name its peer, but the lease does.
fn removed_primary<'a>(record: &'a Record, resource: &'a Resource) -> Option<&'a str> {
    let leaves = |host: &str| record.state.part(host).is_none();
    let mut users = resource.peers.iter().filter(|(_, peer)| peer.primary);
    match record.identity.module {
        Module::Drbd9 => users
            .map(|(host, _)| host.as_str())
            .find(|host| leaves(host)),
        Module::Drbd84 => {
            let holder = record.state.lease.holder.as_deref();
            holder.filter(|host| leaves(host) && users.next().is_some())
        }
    }
}

/// Whether the resource has its disk, or needs none. An interrupted `drbdadm up` leaves it diskless.
pub fn is_attached(record: &Record, me: &str, resource: &Resource) -> bool {
    let copy = record.state.part(me).map(|part| part.kind) == Some(PartKind::Copy);
    !copy || resource.disk != DiskState::Diskless
}

/// Whether the logical volume of `me` belongs to this volume and has valid metadata. The old metadata of a replica that
/// is to be recreated must not be used again.
pub fn is_made(record: &Record, me: &str, backing: &Backing) -> bool {
    backing.tags.contains(&record.identity.tag())
        && is_of_membership(record, me, backing)
        && !is_blank(backing)
}

/// Whether the replica was created since the host last became a member.
fn is_of_membership(record: &Record, me: &str, backing: &Backing) -> bool {
    let tag = record.state.part(me).and_then(Part::tag);
    tag.is_none_or(|tag| backing.tags.contains(&tag))
}

fn is_blank(backing: &Backing) -> bool {
    backing.tags.iter().any(|tag| tag == BLANK)
}

/// The resource must be attached, and have the peers that its file lists.
pub(super) fn up(record: &Record, here: &Here<'_>, seen: &Seen) -> Option<Next> {
    if let Some(next) = file(record, here, seen) {
        return Some(next);
    }
    let Some(resource) = &seen.resource else {
        return Some(Next::Do(Step::Adjust));
    };
    let others = record.state.present().filter(|(host, _)| *host != here.me);
    let missing = others.filter(|(host, _)| !resource.peers.contains_key(*host));
    let detached = !is_attached(record, here.me, resource);
    let has_extra_peers = resource.peers.len() >= record.state.present().count();
    (missing.count() > 0 || detached || has_extra_peers).then_some(Next::Do(Step::Adjust))
}

/// DRBD 9: a stalled bitmap exchange. Reconnecting would drop the out-of-sync bits, and new writes reach the peer only
/// as such bits, so the secondary is recreated instead. While an exchange is running, the connections are left alone.
pub(super) fn half_agreed(record: &Record, here: &Here<'_>, seen: &Seen) -> Option<Next> {
    let resource = seen.resource.as_ref()?;
    let fit = record.identity.module == Module::Drbd9
        && record.state.birth == Birth::Formatted
        && !resource.primary
        && seen.mount.is_none();
    if !fit {
        return None;
    }
    if seen.half_agreed.is_some() {
        return Some(Next::Do(Step::MakeAnew));
    }
    let peer = resource.agreeing_with().next()?;
    Some(Next::Wait(format!(
        "{} and {peer} are exchanging bitmaps",
        here.me
    )))
}

/// A `StandAlone` connection. It follows a split brain or, with DRBD 9, a resync that failed to start on a slow host.
///
/// DRBD refuses a split brain again, so DRBD 9 simply reconnects. That drops the out-of-sync bits between replicas of
/// one generation, which is safe here: a third host has resynced those blocks, and [`half_agreed`] comes first. With
/// DRBD 8.4 the lease decides which side discards its changes.
pub(super) fn connections(record: &Record, here: &Here<'_>, seen: &Seen) -> Option<Next> {
    let resource = seen.resource.as_ref()?;
    let alone = resource
        .peers
        .iter()
        .find(|(_, peer)| peer.connection == Connection::StandAlone)?;
    if record.identity.module == Module::Drbd9 {
        return Some(Next::Do(Step::ConnectAgain));
    }
    let state = &record.state;
    if lease::void(state, here.me, here.epoch) && !resource.primary {
        return Some(Next::Do(Step::ConnectAndDiscard));
    }
    // The current side must be listening when the other one connects. An uninitialized volume has no writes, and is
    // `StandAlone` only after an interrupted `drbdadm up`.
    let ready = state.lease.epoch == here.epoch && state.lease.current.contains(here.me);
    if ready || state.birth == Birth::Unborn {
        return Some(Next::Do(Step::Adjust));
    }
    Some(Next::Stuck(format!(
        "{} and {} do not connect: volume {} has a split brain or mismatched secrets; see `hive doctor volumes`",
        here.me, alone.0, record.identity.name
    )))
}

/// DRBD 9: a stalled resync from a secondary. If this host is a secondary too, reconnecting affects no primary's
/// quorum. A primary is only reported, since the effect of reconnecting an inconsistent primary is unknown.
pub(super) fn standstill(record: &Record, here: &Here<'_>, seen: &Seen) -> Option<Next> {
    let (resource, peer) = (seen.resource.as_ref()?, seen.stands_still.as_ref()?);
    if record.identity.module != Module::Drbd9 {
        return None;
    }
    Some(match resource.primary {
        true => Next::Stuck(format!(
            "the replica of volume {} on {} is in use, but its resync from {peer} has been \
             stalled for over a minute, so writes may hang; move its service to another host, \
             and if its container does not stop, restart {}",
            record.identity.name, here.me, here.me
        )),
        false => Next::Do(Step::ConnectAnew {
            peer: peer.clone(),
            against: Against::Standstill,
        }),
    })
}

/// The device must have the record's size.
pub(super) fn device_size(record: &Record, here: &Here<'_>, seen: &Seen) -> Option<Next> {
    let resource = seen.resource.as_ref()?;
    if record.state.birth != Birth::Formatted || seen.device? >= record.state.size {
        return None;
    }
    // The primary resizes, so that it can grow the file system at once.
    let elsewhere = record
        .state
        .copies()
        .find(|host| resource.peers.get(*host).is_some_and(|peer| peer.primary));
    let actor = match resource.primary {
        true => Some(here.me),
        false => elsewhere.or(first_replica(record)),
    };
    Some(if resource.verifying_with().next().is_some() {
        // Only the host that started it can stop it, and one of release 0.3.0 does not.
        Next::Wait(format!(
            "growing waits for the online verify to stop; if it does not, run `hive volumes verify {} --stop`",
            record.identity.name
        ))
    } else if !are_all_in_sync(record, here, resource) {
        Next::Wait("growing waits until all hosts are connected and up to date".into())
    } else if actor != Some(here.me) {
        Next::Wait(format!("{} is resizing it", actor.unwrap_or("nobody")))
    } else if !resource.primary && !resource.peers.values().any(|peer| peer.primary) {
        // Zeroing the former metadata area needs a primary, which may also be a diskless host.
        Next::Do(Step::Promote)
    } else {
        Next::Do(Step::Resize)
    })
}

/// Whether all members are connected, and all replicas are `UpToDate` with no resync running.
fn are_all_in_sync(record: &Record, here: &Here<'_>, resource: &Resource) -> bool {
    are_in_sync_except(&[here.me], record, resource)
}

/// Whether `me` keeps quorum and a second `UpToDate` replica without out-of-sync blocks while `other` is disconnected.
pub fn spares(record: &Record, me: &str, other: &str, resource: &Resource) -> bool {
    let second = record
        .state
        .copies()
        .any(|host| host != me && host != other);
    let mut others = resource.peers.iter().filter(|(host, _)| *host != other);
    second
        && resource.quorum
        && are_in_sync_except(&[me, other], record, resource)
        && others.all(|(_, peer)| peer.out_of_sync == 0)
}

/// Whether this replica is `UpToDate`, and all members except `hosts` are connected and in sync.
fn are_in_sync_except(hosts: &[&str], record: &Record, resource: &Resource) -> bool {
    let others = record.state.present();
    let mut others = others.filter(|(host, _)| !hosts.contains(host));
    let whole = |(host, part): (&str, Part)| {
        resource.peers.get(host).is_some_and(|peer| {
            let complete = part.kind != PartKind::Copy || peer.disk == DiskState::UpToDate;
            peer.connection == Connection::Connected && complete
        })
    };
    resource.disk == DiskState::UpToDate && others.all(whole)
}

/// DRBD 9: clears the out-of-sync bits that a resync left over, by a resync from the primary. Two secondaries are both
/// identical to the primary and reconnect instead, since a resync between them would leave new bits. Without a primary
/// this waits.
pub(super) fn left_over(record: &Record, here: &Here<'_>, seen: &Seen) -> Option<Next> {
    let (resource, peer) = (seen.resource.as_ref()?, seen.left_over.as_ref()?);
    let fit = record.identity.module == Module::Drbd9
        && record.state.birth == Birth::Formatted
        && are_all_in_sync(record, here, resource);
    let user = match resource.primary {
        true => here.me,
        false => resource.user()?,
    };
    let peer = peer.clone();
    let step = if user == here.me {
        Step::GiveMarked { peer }
    } else if user == peer {
        Step::FillMarked { peer }
    } else {
        Step::ConnectAnew {
            peer,
            against: Against::Marks,
        }
    };
    fit.then_some(Next::Do(step))
}

/// The file system must fill its device.
pub(super) fn file_system_size(_: &Record, _: &Here<'_>, seen: &Seen) -> Option<Next> {
    let grows = seen.mount?.grown_to < seen.device?;
    grows.then_some(Next::Do(Step::GrowFileSystem))
}

/// An unused primary is demoted.
pub(super) fn idle(record: &Record, _: &Here<'_>, seen: &Seen) -> Option<Next> {
    let resource = seen.resource.as_ref()?;
    let is_formatted = record.state.birth == Birth::Formatted;
    let unused = seen.mount.is_none() && seen.users == 0 && resource.primary;
    (is_formatted && unused && !resource.suspended).then_some(Next::Do(Step::Demote))
}

/// DRBD 8.4: keeps the lease in line with DRBD's state.
pub(super) fn lease(record: &Record, here: &Here<'_>, seen: &Seen) -> Option<Next> {
    if record.identity.module != Module::Drbd84 {
        return None;
    }
    let resource = seen.resource.as_ref()?;
    let view = view(record, here, seen)?;
    let write = |state| Next::Do(Step::Write(Box::new(state)));
    let state = &record.state;
    if !resource.primary
        && seen.users == 0
        && let Some(next) = lease::release(state, here.me)
    {
        return Some(write(next));
    }
    // A secondary that goes down in order outdates itself, so DRBD calls no fence handler. The record must still stop
    // calling it current.
    let alone = resource.primary && !resource.suspended && view.link == lease::Link::Cut;
    let others = state.lease.current.iter().any(|host| host != here.me);
    if alone
        && others
        && resource.disk == DiskState::UpToDate
        && let Ok(next) = lease::fence(state, here.me, here.epoch)
    {
        return Some(write(next));
    }
    // A primary may have continued through `hive recover`, or while another host briefly held the lease.
    // An idle volume is confirmed too, so that it can later do without one of its hosts.
    let unconfirmed =
        state.lease.epoch != here.epoch && (resource.primary || state.birth == Birth::Formatted);
    let unheld = resource.primary && state.lease.holder.is_none();
    if (unconfirmed || unheld)
        && let Ok(next) = lease::acquire(state, &view)
    {
        return Some(write(next));
    }
    let judged = lease::admit(state, &view).or_else(|| lease::discount(state, &view));
    judged.map(write)
}

/// The replica's host with the lowest node ID. It takes the steps that only one host may take.
pub(super) fn first_replica(record: &Record) -> Option<&str> {
    let copies = record.state.present();
    copies
        .filter(|(_, part)| part.kind == PartKind::Copy)
        .min_by_key(|(_, part)| part.node_id)
        .map(|(host, _)| host)
}
