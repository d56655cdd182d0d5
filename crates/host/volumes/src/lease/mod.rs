//! The lease of a DRBD 8.4 volume, by which Raft stands in for the quorum that DRBD 8.4 lacks.
//!
//! DRBD 8.4 lets either host write once it has lost its peer. The record therefore names the lease's holder, and the
//! *current* replicas: those that have every acknowledged write. Each change is a compare-and-swap that raises the
//! revision, so that it takes effect even if it changes nothing else.
//!
//! | Change | Made by | When | Effect |
//! |---|---|---|---|
//! | [`acquire`] | A host with a current replica | Before each promotion | It becomes the holder |
//! | [`fence`] | DRBD's `fence-peer` handler, while I/O is suspended | A primary, or a host that is being promoted, has no connection | Only its replica is current |
//! | [`discount`] | A host with a current replica | The peer is connected and not `UpToDate` | Only its replica is current |
//! | [`admit`] | A host with a current replica | Both replicas are connected and `UpToDate` | The peer is current again |
//! | [`release`] | The holder | After its demotion | There is no holder |
//!
//! Why no acknowledged write is lost:
//!
//! 1. While the hosts are connected, DRBD acknowledges a write once both have it (protocol C), and allows one primary.
//!    When the connection is lost, it suspends I/O until the [`fence`] is written.
//! 2. Only a current replica is promoted. Without a connection that needs a [`fence`], after which the peer is not
//!    current. If both hosts fence, Raft accepts one; the other stays suspended and acknowledges nothing.
//! 3. Only [`admit`] makes a replica current again. The record is read *before* DRBD is queried. If the connection is
//!    lost in between, the [`fence`] that precedes the next write changes the version, and the admission fails.
//! 4. An abandoned change that arrives late names an old version, and fails.
//!
//! [`takeover`](crate::health::takeover) turns a failed or hung disk, and a holder that is connected but sick, into a
//! lost connection, and adds two more changes. [`discount`] covers peers of release 0.2.0, which stay connected without
//! a disk.
//!
//! The protocol has no clock. A holder must be down in the swarm before another host takes its lease, but that only
//! prevents contention: if the swarm errs, the volume moves and nothing is lost. A partitioned host may still read from
//! its page cache.
//!
//! After `hive recover`, Raft may have forgotten changes. A record of an earlier epoch is therefore not trusted until
//! both replicas are connected and `UpToDate`, or the operator [accepts](crate::replicas::accept) one, and never causes
//! a replica to be discarded. DRBD notices a lost peer late, and that peer's fence may be what was forgotten, so the
//! peer itself must confirm the connection after the record was read. Versions cannot be compared between epochs, so
//! `hived` abandons its pending changes when the epoch changes.
//!
//! A [single](crate::replicas::is_single) replica has no peer to confirm it, so its own disk does: a host tags its
//! replica with the generation of a new peer before it admits that peer.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::record::State;
use crate::replicas;
use crate::seen::{DiskState, Peer};

/// Which host may write, and which replicas have every acknowledged write.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lease {
    /// The host that is primary, or is about to be promoted.
    pub holder: Option<String>,
    /// The hosts whose replicas have every acknowledged write.
    pub current: BTreeSet<String>,
    /// The swarm's epoch when this was written. `hive recover` raises it.
    pub epoch: u64,
}

/// A host's view of the volume, observed after the record was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View<'a> {
    /// Short name of this host.
    pub me: &'a str,
    /// The epoch of the swarm that this host is in.
    pub epoch: u64,
    /// DRBD's connection to the peer.
    pub link: Link,
    /// Whether this host's replica is `UpToDate`.
    pub up_to_date: bool,
    /// Whether the peer confirmed that it is a connected, `UpToDate` secondary. It is queried only after `hive
    /// recover`. For a single replica, whether its disk confirmed that it never had a peer.
    pub peer_agrees: bool,
    /// Whether the peer confirmed that it is connected and `UpToDate`, in either role. It is queried while one replica
    /// is not current, and before a promotion.
    pub peer_is_met: bool,
    /// Whether the holder's node is down in the swarm.
    pub holder_down: bool,
}

/// DRBD's connection to the peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Link {
    /// There is none.
    Cut,
    /// Connected.
    Connected {
        /// The peer is primary.
        primary: bool,
        /// The peer's disk is `UpToDate`.
        up_to_date: bool,
    },
}

impl From<&Peer> for Link {
    fn from(peer: &Peer) -> Self {
        match peer.connection.is_up() {
            true => Self::Connected {
                primary: peer.primary,
                up_to_date: peer.disk == DiskState::UpToDate,
            },
            false => Self::Cut,
        }
    }
}

/// Why a host does not get the lease.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Its copy lacks acknowledged writes.
    #[error(
        "the replica on {me} lacks writes that {current} has; it can be used once {current} is \
         back and the resync has finished"
    )]
    /// Its replica lacks acknowledged writes.
    Stale {
        /// This host.
        me: String,
        /// The hosts with a current replica.
        current: String,
    },
    /// The peer is primary.
    #[error("it is in use on {holder}")]
    InUse {
        /// The peer.
        holder: String,
    },
    /// Another host holds the lease, and may still write.
    #[error("{holder} holds the lease until its containers stop or the swarm marks it down")]
    Held {
        /// That host.
        holder: String,
    },
    /// Its replica is not `UpToDate`.
    #[error("the replica on {me} is not up to date yet")]
    Incomplete {
        /// This host.
        me: String,
    },
    /// Raft may have forgotten something.
    #[error(
        "the swarm was recovered since the volume was last used, so the newer replica is \
         unknown; it can be used once both replicas are connected and up to date"
    )]
    /// The record is from before `hive recover`.
    Forgotten,
    /// Another host took over while this one was partitioned.
    #[error("{holder} has taken over: unacknowledged writes are discarded")]
    Overtaken {
        /// That host.
        holder: String,
    },
}

/// The state in which `view.me` holds the lease, to be written before it promotes. The holder writes it too, which
/// invalidates a release that is still in flight.
///
/// DRBD 8.4 accepts any peer that knows the secret, including a host that was replaced. Unless the peer has confirmed
/// the connection, its replica is therefore no longer current until it is [admitted](admit).
///
/// # Errors
/// Another host may be primary, or this replica may lack writes.
pub fn acquire(state: &State, view: &View<'_>) -> Result<State, Refusal> {
    let lease = &state.lease;
    let both = matches!(
        view.link,
        Link::Connected {
            up_to_date: true,
            ..
        }
    );
    if !view.up_to_date {
        return Err(Refusal::Incomplete { me: view.me.into() });
    }
    if let Link::Connected { primary: true, .. } = view.link {
        let other = state.copies().find(|host| *host != view.me);
        return Err(Refusal::InUse {
            holder: other.unwrap_or("the other host").to_owned(),
        });
    }
    if lease.epoch != view.epoch {
        let is_single = replicas::is_single(state) && view.link == Link::Cut;
        if !(both || is_single) || !view.peer_agrees {
            return Err(Refusal::Forgotten);
        }
        // The replicas are identical, so both have every write that exists.
        return Ok(state.changed(|next| {
            next.lease.current = next.copies().map(str::to_owned).collect();
            next.lease.holder = Some(view.me.to_owned());
            next.lease.epoch = view.epoch;
        }));
    }
    if !lease.current.contains(view.me) {
        return Err(Refusal::Stale {
            me: view.me.into(),
            current: names(&lease.current),
        });
    }
    match &lease.holder {
        // A holder that is a connected secondary does not write, and DRBD keeps it from promoting later.
        Some(holder) if holder != view.me && !view.holder_down && view.link == Link::Cut => {
            Err(Refusal::Held {
                holder: holder.clone(),
            })
        }
        _ => Ok(state.changed(|next| {
            next.lease.holder = Some(view.me.to_owned());
            // Without a connection, the promotion calls the fence handler.
            if view.link != Link::Cut && !(both && view.peer_is_met) {
                next.lease.current = BTreeSet::from([view.me.to_owned()]);
            }
        })),
    }
}

/// The state in which only the replica on `me` is current. I/O may resume once it is written.
///
/// # Errors
/// Another host has taken over, or Raft may have forgotten that one has.
pub fn fence(state: &State, me: &str, epoch: u64) -> Result<State, Refusal> {
    let lease = &state.lease;
    if lease.epoch != epoch {
        return Err(Refusal::Forgotten);
    }
    match &lease.holder {
        Some(holder) if holder != me => Err(Refusal::Overtaken {
            holder: holder.clone(),
        }),
        _ if !lease.current.contains(me) => Err(Refusal::Stale {
            me: me.into(),
            current: names(&lease.current),
        }),
        _ => Ok(state.changed(|next| {
            next.lease.holder = Some(me.to_owned());
            next.lease.current = BTreeSet::from([me.to_owned()]);
        })),
    }
}

/// The state in which only the replica on `view.me` is current, if the peer is connected but diskless or resyncing.
/// Such a peer misses writes, and DRBD calls no [`fence`] handler while it is connected.
pub fn discount(state: &State, view: &View<'_>) -> Option<State> {
    let lease = &state.lease;
    let lacks = matches!(
        view.link,
        Link::Connected {
            up_to_date: false,
            ..
        }
    );
    let mine = lease.epoch == view.epoch && lease.current.contains(view.me);
    (lacks && view.up_to_date && mine && lease.current.len() > 1)
        .then(|| state.changed(|next| next.lease.current = BTreeSet::from([view.me.to_owned()])))
}

/// The state in which both replicas are current, if they are and the record does not say so yet. The peer must confirm
/// the connection, as for [`acquire`].
///
/// `view` must be newer than `state`.
pub fn admit(state: &State, view: &View<'_>) -> Option<State> {
    let lease = &state.lease;
    let complete = view.up_to_date
        && view.peer_is_met
        && matches!(
            view.link,
            Link::Connected {
                up_to_date: true,
                ..
            }
        );
    let mine = lease.epoch == view.epoch && lease.current.contains(view.me);
    let all: BTreeSet<String> = state.copies().map(str::to_owned).collect();
    (complete && mine && lease.current != all)
        .then(|| state.changed(|next| next.lease.current = all))
}

/// The state without a holder, if `me` is the holder. To be written after its demotion.
pub fn release(state: &State, me: &str) -> Option<State> {
    let holds = state.lease.holder.as_deref() == Some(me);
    holds.then(|| state.changed(|next| next.lease.holder = None))
}

/// Whether the suspended I/O of `me` can never resume, because another host took over. None of that I/O was
/// acknowledged.
///
/// `refused` means that DRBD refused the connection because the peer has newer data or is primary too, which decides it
/// if Raft has forgotten the takeover.
pub fn overtaken(state: &State, me: &str, epoch: u64, refused: bool) -> bool {
    match fence(state, me, epoch) {
        Err(Refusal::Overtaken { .. } | Refusal::Stale { .. }) => true,
        Err(Refusal::Forgotten) => refused,
        _ => false,
    }
}

/// Whether the writes that only the replica on `me` has may be discarded, even after a split brain.
pub fn void(state: &State, me: &str, epoch: u64) -> bool {
    let lease = &state.lease;
    lease.epoch == epoch && !lease.current.is_empty() && !lease.current.contains(me)
}

fn names(hosts: &BTreeSet<String>) -> String {
    let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
    match hosts.as_slice() {
        [] => "no host".to_owned(),
        hosts => hosts.join(" and "),
    }
}

#[cfg(test)]
mod tests;
