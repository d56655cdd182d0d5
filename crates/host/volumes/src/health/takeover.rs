//! Turns the faults of a connected host into a lost connection, for which the [lease](crate::lease) is safe.
//!
//! DRBD 8.4 suspends I/O and calls the fence handler only when the connection is lost. It continues with one replica
//! when a disk fails, waits for a hung disk indefinitely, and keeps a primary whose Docker is dead.
//!
//! | Fault | Who acts | How |
//! |---|---|---|
//! | A disk fails | Its `local-io-error` handler | Disconnects, and [flags](Local::has_failed) the replica. `hived` then [withdraws](withdraw) it |
//! | That handler cannot run | The primary | Disconnects, and fences as usual |
//! | The primary's disk hangs | The primary | Disconnects without fencing, and withdraws, once a [`Handover`] is due |
//! | Swarm has given up the primary's node | The secondary | [Seizes](seize) the lease, disconnects and promotes |
//! | The fence handler dies | The primary | Writes the fence and resumes I/O |
//!
//! DRBD acknowledges the writes that one disk fails until the handler has disconnected. The flag covers those: a flagged
//! replica is never promoted or connected, whatever the record says, until [recovery](super::recovery) removes the flag.

use std::time::Duration;

use super::Limit;
use crate::lease::{self, Link, View};
use crate::record::{Record, State};

/// How long Swarm must have given up a connected primary. Docker stops its containers sooner than this when it restarts.
pub const GRACE: Duration = Duration::from_secs(15);
/// How long I/O may be suspended before `hived` stops relying on the fence handler.
pub const FENCE_TIMEOUT: Duration = Duration::from_secs(15);

/// The state of this host's replica, beyond its [`View`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Local {
    /// It is the primary.
    pub is_primary: bool,
    /// Its I/O is suspended.
    pub is_suspended: bool,
    /// Its I/O has been suspended for [`FENCE_TIMEOUT`].
    pub is_fence_overdue: bool,
    /// Its connection is `StandAlone`.
    pub is_standalone: bool,
    /// Its disk [hangs](super::stall).
    pub is_stalled: bool,
    /// Its disk failed while the peer may have acknowledged writes. The flag survives a reboot.
    pub has_failed: bool,
    /// It has no disk, which shows before the handler has set that flag.
    pub is_diskless: bool,
    /// Swarm has marked this host's node down.
    pub is_down: bool,
    /// The peer is connected and has no disk.
    pub is_peer_diskless: bool,
    /// The peer's node is up in the swarm.
    pub is_peer_live: bool,
}

/// Whether a primary whose disk hangs should give the volume to its peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handover {
    /// The disk has hung for the stage's [timeout](super::stall::handover_timeout), and the peer's has just completed
    /// a read.
    Due,
    /// Shared storage may only be paused, in which case waiting costs nothing.
    Wait,
}

/// What to do next. None of these waits for the volume's lock, whose holder may be blocked on the fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// End the connection. DRBD may reconnect once a hung disk responds, unless the replica is flagged.
    Disconnect,
    /// Write this state.
    Withdraw(Box<State>),
    /// Kill the volume's containers, then fail its suspended I/O.
    Abort,
    /// Reboot if that is [allowed](may_reboot) and [keeps quorum](keeps_quorum), or else abort.
    Surrender,
    /// Write this fence, then `drbdadm resume-io`.
    Resume(Box<State>),
}

fn is_peer_current(state: &State, me: &str) -> bool {
    state.lease.current.iter().any(|host| host != me)
}

/// Whether [`decide`] may have a step, so that the record is worth reading.
pub fn needs_record(cached: &State, me: &str, local: &Local) -> bool {
    let is_listed = cached.lease.current.contains(me);
    (local.has_failed && is_listed)
        || (local.is_primary && (local.is_suspended || local.is_stalled))
}

/// The step that cannot wait for Raft. `cached` may be of any age, since these steps only stop writes.
pub fn urgent(cached: &State, view: &View<'_>, local: &Local) -> Option<Step> {
    let is_unreplicated =
        local.is_primary && local.is_peer_diskless && is_peer_current(cached, view.me);
    if view.link != Link::Cut {
        return (local.has_failed || is_unreplicated).then_some(Step::Disconnect);
    }
    // Requests to a hung disk cannot be aborted.
    let is_frozen = local.is_primary && local.is_suspended && !local.is_stalled;
    (local.has_failed && is_frozen).then_some(Step::Abort)
}

/// [`decide`] for a caller that has not checked the peer's disk, and hands a hung one over at once.
pub fn next(state: &State, view: &View<'_>, local: &Local) -> Option<Step> {
    decide(state, view, local, Handover::Due)
}

/// The next step. `view` and `local` must be newer than `state`.
pub fn decide(state: &State, view: &View<'_>, local: &Local, handover: Handover) -> Option<Step> {
    let withdrawal = || withdraw(state, view.me, view.epoch).map(|s| Step::Withdraw(Box::new(s)));
    if local.has_failed {
        return withdrawal();
    }
    if !local.is_primary {
        return None;
    }
    let is_frozen = local.is_suspended && view.link == Link::Cut;
    if is_frozen && lease::overtaken(state, view.me, view.epoch, local.is_standalone) {
        return Some(Step::Surrender);
    }
    if local.is_stalled {
        let has_successor = state.lease.epoch == view.epoch
            && is_peer_current(state, view.me)
            && local.is_peer_live
            && handover == Handover::Due;
        return match view.link {
            Link::Connected {
                up_to_date: true, ..
            } if has_successor => Some(Step::Disconnect),
            Link::Cut if has_successor => withdrawal(),
            _ => None,
        };
    }
    let fence = lease::fence(state, view.me, view.epoch).ok();
    let is_due = is_frozen && local.is_fence_overdue && may_fence(state, view.me, local);
    let fence = fence.filter(|_| is_due && view.up_to_date);
    fence.map(|state| Step::Resume(Box::new(state)))
}

/// Whether this host may fence its peer. A sick replica must not become the only current one.
pub fn may_fence(state: &State, me: &str, local: &Local) -> bool {
    let is_sick = local.is_stalled || (local.is_down && local.is_peer_live);
    !(local.has_failed || local.is_diskless || (is_sick && is_peer_current(state, me)))
}

/// The state in which the replica on `me` is no longer current, if another one is.
pub fn withdraw(state: &State, me: &str, epoch: u64) -> Option<State> {
    let lease = &state.lease;
    let is_due = lease.epoch == epoch && lease.current.contains(me) && is_peer_current(state, me);
    is_due.then(|| {
        state.changed(|next| {
            next.lease.current.remove(me);
            next.lease.holder.take_if(|holder| holder == me);
        })
    })
}

/// The state in which `view.me` holds the lease of a connected primary. The caller has waited for [`GRACE`].
///
/// Both replicas stay current and get all writes until this host disconnects. The former holder's fence is refused
/// then. If this host fails before it promotes, the former holder can therefore take the volume back.
pub fn seize(state: &State, view: &View<'_>) -> Option<State> {
    let lease = &state.lease;
    let is_allowed = matches!(view.link, Link::Connected { primary: true, .. })
        && view.up_to_date
        && lease.epoch == view.epoch
        && lease.current.contains(view.me);
    is_allowed.then(|| state.changed(|next| next.lease.holder = Some(view.me.to_owned())))
}

/// Whether `me` may reboot: every volume has a current replica elsewhere, and it is not in a reboot loop.
pub fn may_reboot<'a>(
    records: impl IntoIterator<Item = &'a Record>,
    me: &str,
    reboots: &[u64],
    now: u64,
) -> bool {
    let is_needed = |record: &Record| record.state.lease.current.iter().eq([me]);
    !records.into_iter().any(is_needed) && !Limit::REBOOTS.is_reached(reboots, now)
}

/// Whether a swarm of `managers` keeps quorum while one of them reboots and `others_up` are running. Without quorum the
/// peer could not take the volume over, and every other volume and virtual IP would stop too.
pub fn keeps_quorum(managers: usize, others_up: usize) -> bool {
    2 * others_up > managers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    fn connected() -> View<'static> {
        View {
            me: "p-hive0",
            epoch: 0,
            link: Link::Connected {
                primary: false,
                up_to_date: true,
            },
            up_to_date: true,
            peer_agrees: false,
            peer_is_met: false,
            holder_down: false,
        }
    }

    #[test]
    fn a_host_is_not_rebooted_with_the_only_current_replica_or_in_a_loop() {
        let mut records = [sample::pair("a", 1), sample::pair("b", 2)];
        assert!(may_reboot(&records, "p-hive0", &[1, 2], 3));
        assert!(!may_reboot(&records, "p-hive0", &[1, 2, 3], 3));
        records[1].state.lease.current = ["p-hive0".to_owned()].into();
        assert!(!may_reboot(&records, "p-hive0", &[], 3));
        assert!(may_reboot(&records, "p-hive1", &[], 3));
    }

    #[test]
    fn a_primary_disconnects_from_a_diskless_peer_until_that_is_recorded() {
        let mut state = sample::pair("db", 2).state;
        let local = Local {
            is_primary: true,
            is_peer_diskless: true,
            ..Local::default()
        };
        assert_eq!(urgent(&state, &connected(), &local), Some(Step::Disconnect));
        state.lease.current.remove("p-hive1");
        assert_eq!(urgent(&state, &connected(), &local), None);
    }

    #[test]
    fn a_hung_primary_stays_unless_a_live_host_has_a_current_replica() {
        let mut state = sample::pair("db", 2).state;
        let view = connected();
        let mut local = Local {
            is_primary: true,
            is_stalled: true,
            ..Local::default()
        };
        assert_eq!(next(&state, &view, &local), None);
        local.is_peer_live = true;
        assert_eq!(next(&state, &view, &local), Some(Step::Disconnect));
        state.lease.current.remove("p-hive1");
        assert_eq!(next(&state, &view, &local), None);
    }
}
