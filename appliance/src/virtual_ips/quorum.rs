//! Whether this host may hold virtual IPs at all, which needs a recent proof that it belongs to the majority.
//!
//! A proof has three parts, each counted from when its request was *sent*: the swarm's state, replies from a majority of
//! the managers, and the local list of containers. The swarm's state alone proves nothing, because a leader that has lost
//! its quorum keeps responding from memory for 10 to 20 s. The managers' `hived` are therefore contacted directly.
//!
//! During an election the swarm neither responds nor changes. The last view then stays valid while a majority of the
//! managers knows no other: a new leader would need one of them, and that one would know.
//!
//! Marks need this proof. A [lease](super::leases) needs less: only that the list of managers is current. Neither the local Docker nor
//! the swarm has to respond for that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::view::SwarmView;

/// How long a proof is valid.
pub const PROOF_AGE: Duration = Duration::from_secs(6);
/// The earliest time after a partition at which Swarm replaces a node's tasks. It marks a node down three heartbeat
/// periods (4.5 to 5.5 s each) after its last heartbeat, which was at most one period before the partition.
pub const DECLARED_DEAD: Duration = Duration::from_secs(9);
/// The margin for slow clocks and CPUs.
const _: () = assert!(PROOF_AGE.as_millis() + 2000 < DECLARED_DEAD.as_millis());

/// The reply of a peer's `hived`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerReply {
    /// When the request was sent.
    pub asked: Duration,
    /// On a manager: when it last checked for a newer view of the swarm, and its view.
    pub last: Option<(Duration, Arc<SwarmView>)>,
}

/// When the proof expires; `None` if there is none.
///
/// `asked` is when `view` was requested, and `engine` when the local containers were. `replies` are by node ID, and `me`
/// is the ID of this node.
pub fn proved_until(
    view: &SwarmView,
    asked: Duration,
    engine: Duration,
    replies: &BTreeMap<String, PeerReply>,
    me: &str,
) -> Option<Duration> {
    let agrees = |other: &SwarmView| other.agrees_with(view);
    let confirmed = confirmed_at(view, asked, (me, engine), replies, agrees)?;
    Some(confirmed.min(engine) + PROOF_AGE)
}

/// Until when `view` is known to have the current managers, which is all that a lease needs.
///
/// Unlike [`proved_until`], this needs no response from any Docker.
pub(super) fn managers_known_until(
    now: Duration,
    view: &SwarmView,
    asked: Duration,
    replies: &BTreeMap<String, PeerReply>,
    me: &str,
) -> Option<Duration> {
    let managers = view.managers();
    let mut views = replies.values().filter_map(|reply| reply.last.as_ref());
    let is_disputed =
        views.any(|(checked, other)| *checked > asked && other.managers() != managers);
    // In whole seconds, so that the report does not change with each decision.
    let own = Duration::from_secs(now.as_secs());
    let agrees = |other: &SwarmView| other.managers() == managers;
    let confirmed = confirmed_at(view, asked, (me, own), replies, agrees)?;
    Some(
        if is_disputed {
            confirmed.min(asked)
        } else {
            confirmed
        } + PROOF_AGE,
    )
}

/// When a majority of the managers was last reachable and knew nothing newer than `view`. This node counts as of `own`.
fn confirmed_at(
    view: &SwarmView,
    asked: Duration,
    (me, own): (&str, Duration),
    replies: &BTreeMap<String, PeerReply>,
    agrees: impl Fn(&SwarmView) -> bool,
) -> Option<Duration> {
    let reachable = majority(view, |node| match node == me {
        true => Some(own),
        false => replies.get(node).map(|reply| reply.asked),
    });
    let confirmed = majority(view, |node| match node == me {
        true => Some(own),
        false => {
            let (checked, last) = replies.get(node)?.last.as_ref()?;
            agrees(last).then_some(*checked)
        }
    });
    Some(reachable?.min(confirmed.unwrap_or_default().max(asked)))
}

/// The latest time that a majority of the managers has reached.
fn majority(view: &SwarmView, time_of: impl Fn(&str) -> Option<Duration>) -> Option<Duration> {
    let managers = view.nodes.iter().filter(|node| node.manager);
    let mut times: Vec<Option<Duration>> = managers.map(|node| time_of(&node.id)).collect();
    times.sort_unstable_by(|a, b| b.cmp(a));
    *times.get(times.len() / 2)?
}

#[cfg(test)]
mod tests {
    use super::super::sample::{manager, node, running, view};
    use super::*;

    fn seconds(n: u64) -> Duration {
        Duration::from_secs(n)
    }

    fn replies(heard: &[(&str, u64)], last: Option<&SwarmView>) -> BTreeMap<String, PeerReply> {
        let reply = |at: u64| PeerReply {
            asked: seconds(at),
            last: last.map(|last| (seconds(at), Arc::new(last.clone()))),
        };
        heard
            .iter()
            .map(|&(id, at)| (id.to_owned(), reply(at)))
            .collect()
    }

    fn until(me: &str, heard: &[(&str, u64)]) -> Option<u64> {
        let mut view = view(Vec::new());
        view.nodes.push(node("w"));
        let heard = replies(heard, None);
        let until = proved_until(&view, seconds(100), seconds(100), &heard, me);
        until.map(|until| until.as_secs())
    }

    #[test]
    fn without_a_leader_the_last_view_counts_if_a_majority_knows_no_other() {
        let then = view(vec![running("web", "1", &[])]);
        let mut moved = then.clone();
        moved.services[0].tasks[0].wanted = false;
        let until = |me: &str, last: &SwarmView, heard: &[(&str, u64)]| {
            let replies = replies(heard, Some(last));
            proved_until(&then, seconds(50), seconds(100), &replies, me).unwrap()
        };
        assert_eq!(until("1", &then, &[("2", 99)]), seconds(105));
        assert_eq!(until("1", &moved, &[("2", 99)]), seconds(56));
        // A worker does not count itself.
        assert_eq!(until("w", &then, &[("2", 99), ("3", 98)]), seconds(104));
    }

    #[test]
    fn a_lease_needs_only_that_the_managers_are_unchanged() {
        let then = view(vec![running("web", "1", &[])]);
        let (mut deployed, mut promoted) = (then.clone(), then.clone());
        deployed.services.clear();
        promoted.nodes.push(manager("4"));
        let until = |second: &SwarmView, third: &SwarmView| {
            let mut all = replies(&[("2", 99)], Some(second));
            all.extend(replies(&[("3", 98)], Some(third)));
            managers_known_until(seconds(100), &then, seconds(50), &all, "1").unwrap()
        };
        assert_eq!(until(&deployed, &deployed), seconds(105));
        // The second manager may be as uninformed as this one.
        assert_eq!(until(&then, &promoted), seconds(56));
        let alone = managers_known_until(seconds(100), &then, seconds(100), &BTreeMap::new(), "1");
        assert_eq!(alone, None);
    }

    #[test]
    fn a_manager_needs_one_of_the_two_others_and_a_worker_two_of_three() {
        assert_eq!(until("1", &[]), None);
        assert_eq!(until("1", &[("2", 97), ("3", 40)]), Some(103));
        assert_eq!(until("1", &[("w", 100)]), None);
        assert_eq!(until("w", &[("2", 99)]), None);
        assert_eq!(until("w", &[("2", 99), ("3", 98)]), Some(104));
    }

    #[test]
    fn the_oldest_part_decides() {
        let heard = replies(&[("2", 100)], None);
        let view = view(Vec::new());
        let until = |asked, engine| {
            proved_until(&view, seconds(asked), seconds(engine), &heard, "1").unwrap()
        };
        assert_eq!(until(90, 100), seconds(96));
        assert_eq!(until(100, 95), seconds(101));
    }

    #[test]
    fn one_manager_is_its_own_majority_and_no_manager_is_none() {
        let mut view = view(Vec::new());
        view.nodes.truncate(1);
        let until =
            |view: &SwarmView| proved_until(view, seconds(1), seconds(1), &BTreeMap::new(), "1");
        assert_eq!(until(&view), Some(seconds(7)));
        view.nodes.clear();
        assert_eq!(until(&view), None);
    }
}
