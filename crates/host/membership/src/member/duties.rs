//! What the leader's hived does: entries of hosts that came back on another disk, the number of
//! managers, labels. A function of the newest view, so that whoever leads next goes on with it.
//!
//! The number of managers passes an even one only on the way from one odd number to another: an even
//! number is mended before anything else. A dead manager whose host is back makes way first (with one
//! of three dead, two of two are as good as two of three), then the new entry is promoted, and the
//! dead one, a worker by now, goes last.
//!
//! A manager that stays down is exchanged for a worker in the same order: its demotion lowers the quorum or leaves it, and
//! the promotion that follows does not raise it. A manager moves to another zone in the opposite order, and only while
//! all managers are up. Only the first step of either is special. The second corrects an even number, as older releases
//! do too, and they change nothing once the number is right.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hive_inventory::follow::MARK_COMPANION;
use hive_inventory::seed::{Member as Membership, WITNESS};

use super::Member;
use super::joining::short;
use crate::config::{Config, HiveEntry};
use crate::effect::{Action, Effect};
use crate::swarm::{Node, Quorum};

/// Docker's advice, and the predecessor's: more managers only make the swarm slower.
const MOST: usize = 7;

/// What the plan is made from.
struct View<'a> {
    config: &'a Config,
    me: &'a str,
    quorum: &'a Quorum,
    /// The node that a hive says it is now, by its first label.
    claims: BTreeMap<&'a str, &'a str>,
    /// By short host name. Hosts without a zone count as one zone.
    zones: &'a BTreeMap<String, String>,
    /// The IDs of the nodes that have been down for long.
    dead: BTreeSet<&'a str>,
    /// The IDs of those that have been up for long.
    stable: BTreeSet<&'a str>,
}

impl<'a> View<'a> {
    fn hive(&self, node: &Node) -> Option<&'a HiveEntry> {
        self.config
            .hives
            .iter()
            .find(|hive| short(&hive.name) == node.host)
    }

    fn may_manage(&self, node: &Node) -> bool {
        self.hive(node)
            .is_some_and(|hive| hive.member == Membership::Manager)
    }

    /// The entry of a disk that is no more: its host is another node now, which is there.
    fn replaced(&self, node: &Node) -> bool {
        let now = self
            .hive(node)
            .and_then(|hive| self.claims.get(short(&hive.name)));
        !node.ready
            && now.is_some_and(|now| {
                *now != node.id
                    && self
                        .quorum
                        .nodes
                        .iter()
                        .any(|other| other.id == **now && other.ready && other.host == node.host)
            })
    }

    fn claimed(&self, node: &Node) -> bool {
        self.claims
            .get(node.host.as_str())
            .is_none_or(|now| *now == node.id)
    }

    fn managers(&self) -> impl Iterator<Item = &'a Node> {
        self.quorum.nodes.iter().filter(|node| node.manager)
    }

    /// The number of running managers in a node's zone.
    fn managers_beside(&self, node: &Node) -> usize {
        let zone = self.zones.get(&node.host);
        let running = self
            .managers()
            .filter(|other| (other.ready || other.reachable) && self.hive(other).is_some());
        running
            .filter(|other| self.zones.get(&other.host) == zone)
            .count()
    }

    /// The first step of exchanging a dead manager, or of moving a manager to a zone that has two fewer.
    fn exchange(&self, candidates: &[&Node]) -> Option<Action> {
        // A worker's `ready` lags, so its hived must be heard too.
        let is_fit = |node: &&&Node| !node.drained && self.claims.contains_key(node.host.as_str());
        let mut fit = candidates.iter().filter(is_fit);
        let ours = || self.managers().filter(|node| self.hive(node).is_some());
        if let Some(dead) = ours().find(|node| self.dead.contains(node.id.as_str())) {
            let is_promoting = self.managers().any(|node| node.ready && !node.reachable);
            return (fit.next().is_some() && !is_promoting)
                .then(|| Action::Demote(dead.id.clone()));
        }
        let most = ours().map(|node| self.managers_beside(node)).max()?;
        let next = fit.find(|node| {
            self.stable.contains(node.id.as_str()) && self.managers_beside(node) + 2 <= most
        })?;
        let is_healthy = self.managers().all(|node| node.ready && node.reachable);
        is_healthy.then(|| Action::Promote(next.id.clone()))
    }

    /// Workers that can be promoted: from the zones with the fewest managers, then in the order of the inventory; those
    /// that are drained last.
    fn candidates(&self) -> Vec<&'a Node> {
        let hosts: BTreeSet<&str> = self.managers().map(|node| node.host.as_str()).collect();
        let fit = |node: &&Node| {
            !node.manager
                && node.ready
                && self.may_manage(node)
                && self.claimed(node)
                && !hosts.contains(node.host.as_str())
        };
        let mut nodes: Vec<&Node> = self.quorum.nodes.iter().filter(fit).collect();
        nodes.sort_by_key(|node| {
            let mut hives = self.config.hives.iter();
            let place = hives.position(|hive| short(&hive.name) == node.host);
            (node.drained, self.managers_beside(node), place)
        });
        nodes.dedup_by_key(|node| &node.host);
        nodes
    }

    /// How many managers there should be.
    fn target(&self) -> usize {
        let counts = |node: &&Node| match self.hive(node) {
            Some(_) => self.may_manage(node) && (node.ready || node.manager),
            None => node.manager,
        };
        let hosts: BTreeSet<&str> = self
            .quorum
            .nodes
            .iter()
            .filter(counts)
            .map(|node| node.host.as_str())
            .collect();
        let most = hosts.len().clamp(1, MOST);
        most - (1 - most % 2)
    }

    /// Which manager is dispensable most: a dead one, one that should be none or is drained, one of the fullest zone,
    /// never this one gladly.
    fn dispensable(&self) -> Option<&'a Node> {
        self.managers()
            .filter(|node| self.hive(node).is_some())
            .max_by_key(|node| {
                (
                    self.replaced(node),
                    !node.ready && !node.reachable,
                    !self.may_manage(node),
                    // Where there is a single manager, only its disk has the swarm, and who is drained may be about to get
                    // another.
                    node.drained,
                    self.managers_beside(node),
                    node.id != self.me,
                    self.config
                        .hives
                        .iter()
                        .position(|hive| short(&hive.name) == node.host),
                )
            })
    }
}

/// All that is to be done, most urgent first; `postponed` are those that failed lately.
fn plan(view: &View<'_>, postponed: impl Fn(&Action) -> bool) -> Vec<Action> {
    // Swarm gives a new witness tasks until it is drained.
    let mut actions = Vec::from_iter(
        view.quorum
            .nodes
            .iter()
            .filter_map(|node| witness_role(view, node)),
    );
    let managers = view.managers().count();
    let target = view.target();
    let promote = |node: &Node| Action::Promote(node.id.clone());
    let mut candidates = view.candidates();
    candidates.retain(|node| !postponed(&promote(node)));
    let demote = |node: &Node| Action::Demote(node.id.clone());
    // Who is drained hands over to one that is not.
    let relief = candidates.iter().any(|node| !node.drained);
    let leaves = |node: &Node| !view.may_manage(node) || (node.drained && relief);
    let stray = view
        .managers()
        .find(|node| view.hive(node).is_some() && leaves(node));
    let replaced = view.managers().find(|node| view.replaced(node));
    // A second promotion cannot commit before the first node runs, and a failed one stops the node's tasks.
    let is_promoting = view.managers().any(|node| node.ready && !node.reachable);
    if is_promoting && managers.is_multiple_of(2) && managers < target {
        // Wait for it.
    } else if managers.is_multiple_of(2) {
        if managers < target
            && let Some(next) = candidates.first()
        {
            actions.push(promote(next));
        } else if managers > 1 {
            actions.extend(view.dispensable().map(demote));
        }
    } else if let Some(dead) = replaced.filter(|_| managers > 1) {
        actions.push(demote(dead));
    } else if let Some(stray) = stray
        && (managers > target || !candidates.is_empty())
    {
        // One that may be a manager takes its place; without such a one, it goes, and one more with it.
        actions.push(match candidates.first() {
            Some(next) => promote(next),
            None => demote(stray),
        });
    } else if managers > target {
        actions.extend(view.dispensable().map(demote));
    } else if managers + 2 <= target && candidates.len() >= 2 {
        actions.push(promote(candidates[0]));
    } else {
        actions.extend(view.exchange(&candidates));
    }
    let nodes = &view.quorum.nodes;
    actions.extend(nodes.iter().filter_map(|node| labels(view, node)));
    for old in nodes.iter().filter(|node| view.replaced(node)) {
        let mut heirs = nodes.iter().filter(|node| node.host == old.host);
        // Docker demotes no manager that died before the others took it in, but lets its entry go.
        let may_go = !old.manager || postponed(&demote(old));
        // It may have labels that are still to be taken over.
        if may_go && heirs.all(|heir| labels(view, heir).is_none()) {
            actions.push(Action::Remove(old.id.clone()));
        }
    }
    actions
}

/// Drains a witness, or activates a former one.
fn witness_role(view: &View<'_>, node: &Node) -> Option<Action> {
    let is_witness = view.hive(node)?.groups.contains(WITNESS);
    (node.labels.contains_key(WITNESS) != is_witness || is_witness && !node.drained).then(|| {
        Action::Label {
            node: node.id.clone(),
            labels: [(WITNESS.to_owned(), is_witness.then(|| "true".to_owned()))].into(),
        }
    })
}

fn labels(view: &View<'_>, node: &Node) -> Option<Action> {
    let hive = view.hive(node)?;
    let mut change = BTreeMap::new();
    for group in view.config.hives.iter().flat_map(|hive| &hive.groups) {
        let has = node.labels.get(group).map(String::as_str);
        if hive.groups.contains(group) {
            if has != Some("true") {
                change.insert(group.clone(), Some("true".to_owned()));
            }
        } else if has.is_some() {
            change.insert(group.clone(), None);
        }
    }
    for (label, value) in inherited(view, node) {
        if !change.contains_key(label) && !node.labels.contains_key(label) {
            change.insert(label.clone(), Some(value.clone()));
        }
    }
    (!change.is_empty()).then(|| Action::Label {
        node: node.id.clone(),
        labels: change,
    })
}

/// Labels that people gave to the entry in whose place this node is. Groups are not theirs, nor are marks, which follow
/// services.
fn inherited<'a>(view: &View<'a>, node: &Node) -> impl Iterator<Item = (&'a String, &'a String)> {
    let nodes = view.quorum.nodes.iter();
    let old = nodes.filter(|old| node.ready && old.host == node.host && view.replaced(old));
    old.flat_map(|old| {
        let is_ours = |label: &str| {
            label == WITNESS
                || label.starts_with(MARK_COMPANION)
                || old.labels.contains_key(&format!("{MARK_COMPANION}{label}"))
                || view
                    .config
                    .hives
                    .iter()
                    .any(|hive| hive.groups.contains(label))
        };
        old.labels.iter().filter(move |(label, _)| !is_ours(label))
    })
}

impl Member {
    pub(super) fn lead(&mut self, now: Duration, out: &mut Vec<Effect>) {
        if !self.free() || self.rival.is_some() || self.deferred.is_some() {
            return;
        }
        let Some(quorum) = self.quorum().filter(|quorum| quorum.leader) else {
            return;
        };
        let mine = self.node().map(String::as_str).unwrap_or_default();
        let claim = |(name, hello)| -> Option<(&str, &str)> {
            let (name, hello): (&String, &crate::message::Hello) = (name, hello);
            (hello.known == self.record.known)
                .then_some(hello.node.as_deref().map(|node| (short(name), node)))
                .flatten()
        };
        let mut claims: BTreeMap<&str, &str> = self.hellos(now).filter_map(claim).collect();
        claims.insert(self.short_me(), mine);
        let liveness = self.liveness.as_ref();
        let view = View {
            zones: &self.zones,
            dead: liveness.map(|nodes| nodes.dead(now)).unwrap_or_default(),
            stable: liveness.map(|nodes| nodes.stable(now)).unwrap_or_default(),
            config: &self.config,
            me: mine,
            quorum,
            claims,
        };
        let backs_off = |action: &Action| {
            let mut nodes = quorum.nodes.iter();
            matches!(action, Action::Promote(id) if nodes.any(|node| {
                node.id == *id && self.backing_off(now).any(|host| host == node.host)
            }))
        };
        let next = plan(&view, |action| self.waits(now, action) || backs_off(action))
            .into_iter()
            .find(|action| !self.waits(now, action));
        if let Some(action) = next {
            self.act(action, out);
        }
    }
}

#[cfg(test)]
mod tests;
