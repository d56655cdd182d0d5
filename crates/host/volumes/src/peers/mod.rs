//! Decisions that need a peer's own view of a DRBD connection.
//!
//! DRBD reports a lost connection late, and 8.4 does not report who its peer is. Before a host relies on a connection,
//! it therefore queries the `hived` at the other end. The first three functions compute that daemon's responses; the
//! others decide when to query, and what follows from the responses.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::record::{Module, Record};
use crate::replicas;
use crate::seen::history::Lasting;
use crate::seen::left_over::Stayed;
use crate::seen::{Connection, DiskState, Resource};
use crate::upkeep::{Seen, spares};

/// The replication state of a connection, as one end reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Replication {
    /// It is waiting for the other end's bitmap (`WFBitMapS`, `WFBitMapT` and the like).
    #[serde(rename = "waits")]
    ExchangingBitmaps,
    /// `Established` or verifying, with an `UpToDate` local disk and no bitmap exchange on any other connection.
    #[serde(rename = "rests")]
    Idle,
    /// Any other state, or unknown.
    #[serde(rename = "otherwise")]
    Other,
}

/// Whether the replica on `me` is an `UpToDate` secondary that is connected to the replica on `peer`.
pub fn confirms(record: &Record, me: &str, peer: &str, resource: &Resource) -> bool {
    let has_replica = |host| record.state.copies().any(|member| member == host);
    me != peer
        && has_replica(me)
        && has_replica(peer)
        && resource.disk == DiskState::UpToDate
        && !resource.primary
        && (resource.peers.get(peer)).is_some_and(|peer| peer.connection.is_up())
}

/// The bytes that are out of sync towards `peer`, if both disks are `UpToDate` and no resync or verify is running.
pub fn out_of_sync(resource: &Resource, peer: &str) -> Option<u64> {
    let peer = resource.peers.get(peer)?;
    let are_up_to_date = [resource.disk, peer.disk] == [DiskState::UpToDate; 2];
    (are_up_to_date && peer.connection == Connection::Connected).then_some(peer.out_of_sync)
}

/// The state of the connection to `peer`.
///
/// A host in a bitmap exchange with a third host is not idle: its replica may be about to be recreated, and two
/// replicas must never be recreated at once.
pub fn replication(resource: &Resource, peer: &str) -> Replication {
    let is_idle = resource.disk == DiskState::UpToDate && resource.agreeing_with().next().is_none();
    match resource.peers.get(peer).map(|peer| peer.connection) {
        Some(Connection::Agreeing) => Replication::ExchangingBitmaps,
        Some(connection) if connection.is_established() && is_idle => Replication::Idle,
        _ => Replication::Other,
    }
}

/// A query that a DRBD 8.4 lease decision needs, with the peer's short name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseQuery<'a> {
    /// [`confirms`], for [`View::peer_agrees`](crate::lease::View::peer_agrees).
    Confirmation(&'a str),
    /// [`replication`], for [`View::peer_is_met`](crate::lease::View::peer_is_met).
    Replication(&'a str),
}

/// The query that reconciliation needs now. Most passes need none, which matters because a query to a host that is
/// off takes a timeout.
pub fn lease_query<'a>(
    record: &'a Record,
    me: &str,
    epoch: u64,
    seen: &Seen,
) -> Option<LeaseQuery<'a>> {
    let (state, resource) = (&record.state, seen.resource.as_ref()?);
    if record.identity.module != Module::Drbd84 || state.copies().all(|host| host != me) {
        return None;
    }
    let (peer, lease) = (replicas::peer(state, me)?, &state.lease);
    if lease.epoch != epoch {
        return Some(LeaseQuery::Confirmation(peer));
    }
    let may_admit = up_to_date_peer(record, me, seen).is_some()
        && lease.current.contains(me)
        && !lease.current.contains(peer);
    let needs_lease = resource.primary && lease.holder.is_none();
    (may_admit || needs_lease).then_some(LeaseQuery::Replication(peer))
}

/// Whether a single replica must be confirmed by its own disk, in place of a [`LeaseQuery::Confirmation`].
pub fn needs_own_confirmation(record: &Record, epoch: u64) -> bool {
    record.identity.module == Module::Drbd84
        && replicas::is_single(&record.state)
        && record.state.lease.epoch != epoch
}

/// The other host of a pair, if DRBD is connected to an `UpToDate` disk. That may still be a replaced host's disk.
pub fn up_to_date_peer<'a>(record: &'a Record, me: &str, seen: &Seen) -> Option<&'a str> {
    let name = replicas::peer(&record.state, me)?;
    let peer = seen.resource.as_ref()?.peers.get(name)?;
    (peer.connection.is_established() && peer.disk == DiskState::UpToDate).then_some(name)
}

/// Whether another host holds the lease and is not among the `live` hosts. `None` means that those are unknown.
pub fn is_holder_down(record: &Record, me: &str, live: Option<&BTreeSet<String>>) -> bool {
    let holder = record.state.lease.holder.as_ref();
    (holder.zip(live)).is_some_and(|(holder, live)| holder != me && !live.contains(holder))
}

/// A member for which this host has no address. One that is down is ignored, since a removed host keeps its place in a
/// pair until another takes it.
pub fn unknown_member<'a>(
    record: &'a Record,
    has_address: impl Fn(&str) -> bool,
    live: Option<&BTreeSet<String>>,
) -> Option<&'a str> {
    let mut members = record.state.present().map(|(host, _)| host);
    members.find(|host| !has_address(host) && live.is_none_or(|live| live.contains(*host)))
}

/// Queries to other hosts about their connection to this one. A host that does not respond gives the most cautious
/// value.
pub trait Peers {
    /// The host's [`out_of_sync`].
    fn out_of_sync(&self, host: &str, record: &Record) -> impl Future<Output = Option<u64>> + Send;
    /// Whether the host keeps quorum and a second `UpToDate` replica while this host is disconnected; see [`spares`].
    fn can_spare(&self, host: &str, record: &Record) -> impl Future<Output = bool> + Send;
    /// The host's [`replication`].
    fn replication(&self, host: &str, record: &Record) -> impl Future<Output = Replication> + Send;
}

/// DRBD 9: whether the out-of-sync blocks towards `stayed.peer` are left over from a resync, and may be cleared.
///
/// Differences that an online verify found must stay for the operator. A verify sets the bits on both ends, so bits are
/// left over if they appeared with a resync or if only this end has them.
///
/// | Primary | How they are cleared | Condition |
/// |---|---|---|
/// | This host | Resync to the peer | The peer has no bits, or else it clears both ends itself. This host can spare the peer |
/// | The peer | Resync from the peer | The peer can spare this host |
/// | A third host | Reconnect, which drops the bits | Both can spare this host, and no bits are set between this host and the primary. All three replicas are then identical |
/// | None | Not cleared | |
pub async fn may_clear_out_of_sync(
    peers: &impl Peers,
    record: &Record,
    me: &str,
    resource: &Resource,
    stayed: &Stayed,
) -> bool {
    let peer = stayed.peer.as_str();
    // Without a count the peer is not idle, and may have writes that this replica lacks.
    let Some(peer_count) = peers.out_of_sync(peer, record).await else {
        return false;
    };
    if resource.primary {
        return peer_count == 0 && spares(record, me, peer, resource);
    }
    let Some(primary) = resource.user() else {
        return false;
    };
    let is_left_over = stayed.of_resync || peer_count == 0;
    if !is_left_over || !peers.can_spare(peer, record).await {
        return false;
    }
    primary == peer
        || (resource.peers.get(primary)).is_some_and(|primary| primary.out_of_sync == 0)
            && peers.out_of_sync(primary, record).await == Some(0)
            && peers.can_spare(primary, record).await
}

/// DRBD 9: the peer with which a bitmap exchange is stalled, if this host must recreate its replica to end that.
///
/// One end waits for a bitmap while the other is idle. The waiting end recreates its replica, unless it is the primary.
/// Then the idle end does, which notices the stall by out-of-sync blocks that persist. Either way the primary must be
/// able to spare this host.
pub async fn stalled_bitmap_exchange(
    peers: &impl Peers,
    record: &Record,
    resource: &Resource,
    lasting: &Lasting,
) -> Option<String> {
    let primary = resource.user();
    let (peer, expected) = match (&lasting.half_agreed, &lasting.stayed) {
        (Some(peer), _) => (peer, Replication::Idle),
        (None, Some(Stayed { peer, .. })) if primary == Some(peer) => {
            (peer, Replication::ExchangingBitmaps)
        }
        _ => return None,
    };
    let may_recreate = peers.replication(peer, record).await == expected
        && match primary {
            Some(primary) => peers.can_spare(primary, record).await,
            None => true,
        };
    may_recreate.then(|| peer.clone())
}

#[cfg(test)]
mod tests;
