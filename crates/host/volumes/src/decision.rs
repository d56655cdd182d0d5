//! The decisions about a volume that `hived`, the CLI and the simulations share.
//!
//! [`decide`] gives a host's next action, and [`usable_on`] the host that can mount the volume. Whether a
//! replica is current is decided in [`freshness`](crate::freshness).

use crate::health::recovery::{self, Facts};
use crate::health::stall;
use crate::inspection::Replica;
use crate::record::{Record, State};
use crate::storage::Group;
use crate::upkeep::{self, Here, Next, Seen};
use crate::{repair, replicas};

/// What a host knows about a volume. The fields must have been observed in this order.
#[derive(Debug, Clone, Copy)]
pub struct Input<'a> {
    /// The swarm's record.
    pub record: &'a Record,
    /// The volume group. It may be empty if LVM cannot list it: the rules that protect data need only `seen`.
    pub group: &'a Group,
    /// The state of DRBD, the logical volume and the mount.
    pub seen: &'a Seen,
    /// The view of the swarm and the peer.
    pub here: &'a Here<'a>,
    /// The faults of the disk and the file system.
    pub facts: &'a Facts,
    /// Whether the disk [hangs](stall).
    pub is_stalled: bool,
    /// Whether both replicas are [comparable](recovery::is_comparable), and have the same checksum.
    pub is_identical_to_peer: bool,
    /// Whether deleting a snapshot has just failed, which must not block the other steps.
    pub has_deletion_failed: bool,
}

/// What a host does next. After an action it observes the volume again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// Clean up after a fault.
    Recover(recovery::Action),
    /// Handle a former replica or a snapshot.
    Repair(repair::Action),
    /// Take a step towards the record, or report why there is none.
    Reconcile(Next),
}

/// The next action of a host. Each of these takes precedence over those below it:
///
/// | Rules | Reason |
/// |---|---|
/// | A hung disk blocks everything | Any step would hang too, and reconnecting would undo a takeover |
/// | [`recovery`] | A replica whose disk failed must not be connected |
/// | [`repair`] | A former replica must be set aside before anything overwrites it |
/// | [`upkeep`] | |
pub fn decide(input: &Input<'_>) -> Decision {
    let Input {
        record, seen, here, ..
    } = *input;
    let stuck = |message| Decision::Reconcile(Next::Stuck(message));
    if input.is_stalled {
        return stuck(stall::message(record, here.me));
    }
    if input.is_identical_to_peer
        && recovery::needs_comparison(record, here.me, here.epoch, seen, input.facts)
    {
        return Decision::Recover(recovery::Action::ClearFailure);
    }
    let generation = input.group.generation(&record.identity);
    match recovery::next(record, here.me, here.epoch, seen, input.facts) {
        // A record from before the volume got its peer would show no reason for the flag.
        Some(recovery::Next::Do(recovery::Action::ClearFailure))
            if replicas::predates(&record.state, here.epoch, generation) => {}
        Some(recovery::Next::Do(action)) => return Decision::Recover(action),
        Some(recovery::Next::Blocked(message)) => return stuck(message),
        None => {}
    }
    match repair::next(record, here.me, here.epoch, seen, input.group) {
        Some(repair::Next::Do(repair::Action::Delete(_))) if input.has_deletion_failed => {}
        Some(repair::Next::Do(action)) => return Decision::Repair(action),
        Some(repair::Next::Instead(next)) => return Decision::Reconcile(next),
        None => {}
    }
    Decision::Reconcile(upkeep::next(record, here, seen))
}

/// A host that can mount a DRBD 8.4 volume with every acknowledged write, preferably the one that does. `replica` gives
/// what a host has reported since `state` was read.
pub fn usable_on(
    state: &State,
    epoch: u64,
    replica: impl Fn(&str) -> Option<Replica>,
) -> Option<&str> {
    let lease = &state.lease;
    let current = lease.current.iter().filter(|_| lease.epoch == epoch);
    let replicas = current.filter_map(|host| Some((host, replica(host)?)));
    let usable = replicas.filter(|(_, replica)| replica.is_promotable());
    let best = usable.max_by_key(|(_, replica)| replica.primary);
    best.map(|(host, _)| host.as_str())
}
