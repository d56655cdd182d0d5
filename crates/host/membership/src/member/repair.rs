//! Recovery from failed promotions, without the operator.
//!
//! A promoted node whose manager cannot join Raft stops being a worker too, and Docker refuses to demote it. Docker
//! retries the start, but not after a restart of dockerd. Three rules get out of that state:
//!
//! 1. The leader invites a node to join again if it is disconnected while the swarm still lists its host, or if its
//!    entry was replaced by another one of that host. A host that the operator removed has no entry, so it is never
//!    invited. The invitation is a [`Message::Token`] whose nonce is the receiver's disk number; older releases
//!    ignore it.
//! 2. Older releases remove a node whose promotion failed. Such a node joins again without an invitation.
//! 3. If the promoted node fails just after the sole manager added it to Raft, quorum is lost. That manager has every
//!    committed entry, so it resets Raft to itself in the same epoch.

use std::collections::BTreeSet;
use std::time::Duration;

use hive_inventory::node::SwarmRole;

use super::Member;
use super::joining::short;
use crate::effect::Effect;
use crate::message::Hello;
use crate::swarm::Local;

/// Time for Docker's own retries, which are at most 30 s apart.
const DOCKER_RETRIES: Duration = Duration::from_secs(90);
/// How long a sole manager waits for quorum before it resets Raft.
const RESET_AFTER: Duration = Duration::from_secs(60);
/// Delay before a host is promoted again. It doubles with each failure, because an attempt stops the host's tasks.
const FIRST_BACKOFF: Duration = Duration::from_secs(30);
const MAX_BACKOFF: Duration = Duration::from_secs(3600);

/// What this run of the daemon has observed of promotions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Repair {
    /// Since when this node has had neither manager state nor a connection to a manager.
    disconnected_since: Option<Duration>,
    was_connected_worker: bool,
    was_manager: bool,
    /// This node's promotion failed, and no leader has shown that it follows rule 1.
    expects_removal: bool,
    /// The other managers that are still listed and have been reachable since this node was the only one, if it ever was.
    added_managers: Option<BTreeSet<String>>,
    /// Since when the conditions of rule 3 have held.
    blocked_since: Option<Duration>,
}

/// The failed promotions of a peer, as the leader counts them.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Backoff {
    node: String,
    failures: u32,
    pub until: Duration,
}

impl Member {
    /// Whether Docker is in the swarm but has neither manager state nor a connection to a manager.
    pub(super) fn is_disconnected(&self) -> bool {
        matches!(self.local, Local::Worker { alone: true, .. }) && self.node().is_some()
    }

    fn is_unlisted(&self, now: Duration) -> bool {
        self.unlisted_until.is_some_and(|until| now < until)
    }

    /// Records a new observation of Docker.
    pub(super) fn track_promotion(&mut self, now: Duration) {
        let is_unlisted = self.is_unlisted(now);
        let repair = &mut self.repair;
        match &self.local {
            Local::Unknown | Local::Broken { .. } => {}
            Local::Pending => repair.was_connected_worker = false,
            Local::Inactive => *repair = Repair::default(),
            Local::Worker { alone: true, .. } => {
                repair.disconnected_since.get_or_insert(now);
                repair.expects_removal |= std::mem::take(&mut repair.was_connected_worker)
                    && !repair.was_manager
                    && !is_unlisted;
            }
            Local::Worker { .. } => {
                *repair = Repair {
                    was_connected_worker: true,
                    was_manager: repair.was_manager,
                    ..Repair::default()
                };
            }
            Local::Manager { node, quorum, .. } => {
                repair.was_manager = true;
                (repair.disconnected_since, repair.expects_removal) = (None, false);
                let Some(quorum) = quorum else {
                    return;
                };
                let others = || quorum.nodes.iter().filter(|n| n.manager && n.id != *node);
                if others().next().is_none() {
                    repair.added_managers = Some(BTreeSet::new());
                }
                if let Some(added) = &mut repair.added_managers {
                    added.retain(|id| others().any(|n| n.id == *id));
                    added.extend(others().filter(|n| n.reachable).map(|n| n.id.clone()));
                }
                for (name, peer) in &mut self.peers {
                    if others().any(|n| n.reachable && n.host == short(name)) {
                        peer.backoff = None;
                    }
                }
            }
        }
    }

    /// Rule 1, on the leader. `is_missing`: the node of this Hello has not been listed for some time.
    pub(super) fn invite(
        &mut self,
        now: Duration,
        from: &str,
        hello: &Hello,
        is_missing: bool,
        out: &mut Vec<Effect>,
    ) {
        let (Some(quorum), Some(node)) = (self.quorum(), &hello.node) else {
            return;
        };
        if !quorum.leader || hello.known != self.record.known {
            return;
        }
        let entry = quorum.nodes.iter().find(|entry| entry.id == *node);
        // A new entry would not be drained, except that of a witness.
        let is_stuck = hello.role == SwarmRole::Joining
            && entry.is_some_and(|entry| {
                !entry.reachable
                    && (!entry.drained || entry.labels.contains_key(hive_inventory::seed::WITNESS))
            });
        let is_replaced = is_missing && quorum.nodes.iter().any(|entry| entry.host == short(from));
        if !is_stuck && !is_replaced {
            return;
        }
        self.on_ask_token(from.to_owned(), hello.disk, out);
        if is_stuck
            && self.may_manage(from)
            && let Some(peer) = self.peers.get_mut(from)
        {
            let last = peer.backoff.as_ref();
            let failures = last.map_or(1, |last| last.failures + u32::from(last.node != *node));
            let delay = FIRST_BACKOFF * 2u32.pow((failures - 1).min(10));
            peer.backoff = Some(Backoff {
                node: node.clone(),
                failures,
                until: now + delay.min(MAX_BACKOFF),
            });
        }
    }

    /// Rule 1, on the invited node.
    pub(super) fn on_invitation(&mut self, now: Duration, out: &mut Vec<Effect>) {
        self.repair.expects_removal = false;
        let since = self.repair.disconnected_since;
        let has_waited = since.is_some_and(|since| now >= since + DOCKER_RETRIES);
        if self.is_unlisted(now) || (self.is_disconnected() && has_waited) {
            self.join_again(out);
        }
    }

    /// Rules 2 and 3.
    pub(super) fn repair(&mut self, now: Duration, out: &mut Vec<Effect>) {
        if self.repair.expects_removal && self.is_unlisted(now) {
            self.join_again(out);
        }
        let since = self.repair.blocked_since.unwrap_or(now);
        self.repair.blocked_since = self.promotion_blocks_quorum(now).then_some(since);
        if self.repair.blocked_since.is_some() && now >= since + RESET_AFTER && self.free() {
            let mut record = self.record.clone();
            record.founding = record.known.as_ref().map(|known| known.epoch);
            (self.inherited, self.forced) = (false, false);
            self.store(record, out);
        }
    }

    /// Whether Raft can have only one other member, which does not run. That member has no quorum without this one,
    /// so a reset cannot split the swarm.
    fn promotion_blocks_quorum(&self, now: Duration) -> bool {
        let hellos = || self.hellos(now).map(|(_, hello)| hello);
        let added = self.repair.added_managers.as_ref();
        added.is_some_and(|added| added.len() <= 1)
            && matches!(self.local, Local::Manager { quorum: None, .. })
            && self.node().is_some()
            && self.record.founding.is_none()
            && hellos().count() == self.peers.len()
            && hellos().all(|hello| hello.known == self.record.known && !hello.keeps)
            && hellos().any(|hello| hello.role == SwarmRole::Joining)
            // A host whose Docker does not respond may have manager state.
            && hellos().filter(|hello| hello.node.is_none()).count() <= 1
    }

    /// Leaves the swarm, to join it as a new node. The leader then replaces the old entry.
    fn join_again(&mut self, out: &mut Vec<Effect>) {
        if !self.free() || self.quorum().is_some() || self.record.founding.is_some() {
            return;
        }
        let Some(node) = self.node().cloned() else {
            return;
        };
        let mut record = self.record.clone();
        (record.joined, record.leave) = (None, Some(node));
        self.unlisted_until = None;
        self.repair = Repair::default();
        self.store(record, out);
    }

    /// The short names of the hosts that are not to be promoted yet.
    pub(super) fn backing_off(&self, now: Duration) -> impl Iterator<Item = &str> {
        let peers = self.peers.iter();
        peers
            .filter(move |(_, peer)| peer.backoff.as_ref().is_some_and(|b| now < b.until))
            .map(|(name, _)| short(name))
    }
}

#[cfg(test)]
mod tests;
