//! Which service has a virtual IP, and Swarm's rule for its holder. That rule applies beside older releases, which have
//! no [leases](super::leases).
//!
//! A host with an outdated view may hold an address for [`PROOF_AGE`] after the swarm has moved its task. A new owner
//! therefore waits that long, unless the former task is known to have ended. The wait usually overlaps the start of the
//! container.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use hive_inventory::follow::EVICTION_LABEL;

use super::quorum::PROOF_AGE;
use super::view::{Service, Stage, SwarmView, Task};
use super::wish::{Wish, Wishes};

/// The wait if the former owner's node is down. Its proof expired seconds before; see
/// [`DECLARED_DEAD`](super::quorum::DECLARED_DEAD).
const AFTER_DEATH: Duration = Duration::from_secs(1);

/// A virtual IP, the service that has it, and the task that it follows.
#[derive(Debug, Clone)]
pub struct Claim<'a> {
    /// The service.
    pub service: &'a Service,
    /// The service's settings for it.
    pub wish: &'a Wish,
    /// The task that it follows.
    pub task: Option<&'a Task>,
}

/// The service of each virtual IP, and warnings as pairs of service and text. Of two services that request one address,
/// the older one has it, running or not.
pub fn claims<'a>(
    view: &'a SwarmView,
    wishes: &'a BTreeMap<String, Wishes>,
) -> (BTreeMap<IpAddr, Claim<'a>>, Vec<(String, String)>) {
    let mut claims: BTreeMap<IpAddr, Claim<'a>> = BTreeMap::new();
    let mut complaints = Vec::new();
    for service in in_order(view) {
        let Some(asked) = wishes.get(&service.id) else {
            continue;
        };
        for wish in &asked.addresses {
            let ip = wish.address.ip;
            if let Some(first) = claims.get(&ip) {
                complaints.push((
                    service.name.clone(),
                    format!(
                        "{ip} belongs to the service {}, which is older; choose another address",
                        first.service.name
                    ),
                ));
                continue;
            }
            let task = service.followed(view);
            claims.insert(
                ip,
                Claim {
                    service,
                    wish,
                    task,
                },
            );
        }
    }
    (claims, complaints)
}

/// Services with the oldest first, in an order that all hosts agree on.
pub fn in_order(view: &SwarmView) -> Vec<&Service> {
    let mut services: Vec<&Service> = view.services.iter().collect();
    services.sort_by(|a, b| (&a.created, &a.id).cmp(&(&b.created, &b.id)));
    services
}

/// The owners of a virtual IP, as this host has observed them.
#[derive(Debug, Clone, Default)]
pub struct OwnerHistory {
    /// The last task on another host that the address followed.
    other: Option<(String, String)>,
    /// Until when the host of a task before that one may hold it.
    earlier_until: Duration,
    /// Since when it follows a task on this host, as far as this host knows.
    mine_since: Option<Duration>,
    saw_eviction: bool,
}

impl OwnerHistory {
    /// Records a view that arrived at `at`. `owner` is the followed task and its node.
    pub fn note(&mut self, at: Duration, owner: Option<(&str, &str)>, me: &str) {
        match owner {
            Some((_, node)) if node == me => {
                let since = *self.mine_since.get_or_insert(at);
                // The former owner has released it by now, so a restart of the container here need not wait.
                if at >= since + PROOF_AGE {
                    self.other = None;
                }
            }
            Some((task, node)) => {
                self.mine_since = None;
                let newest = Some((task.to_owned(), node.to_owned()));
                if self.other.is_some() && self.other != newest {
                    self.earlier_until = at + PROOF_AGE;
                }
                self.other = newest;
            }
            None => self.mine_since = None,
        }
    }

    /// Notes at `at` whether the former owner is evicted. Its task then looks ended, although it may still run.
    pub fn note_eviction(&mut self, at: Duration, view: &SwarmView) {
        let node = self.other.as_ref().and_then(|(_, node)| view.node(node));
        let is_evicted = node.is_some_and(|node| node.labels.contains_key(EVICTION_LABEL));
        if is_evicted && !self.saw_eviction {
            self.earlier_until = at + PROOF_AGE;
        }
        self.saw_eviction = is_evicted;
    }

    /// When this host may acquire the address; `None` if it is not the owner. `watching_since` is since when this host has
    /// missed no view.
    pub fn free_at(&self, view: &SwarmView, watching_since: Duration) -> Option<Duration> {
        let since = self.mine_since?;
        let free = match &self.other {
            Some((task, node)) if is_over(view, task, node) => since,
            Some((_, node)) if view.node(node).is_some_and(|node| node.down) => since + AFTER_DEATH,
            Some(_) => since + PROOF_AGE,
            // There is nobody else who could have it.
            None if view.nodes.len() == 1 => since,
            None => since.max(watching_since + PROOF_AGE),
        };
        Some(free.max(self.earlier_until))
    }

    /// The host of the former owner.
    pub fn former<'a>(&'a self, view: &'a SwarmView) -> Option<String> {
        self.other.as_ref().map(|(_, node)| view.host(node))
    }
}

/// Whether a task and all others of its service on that node have ended. The host could keep the address for a successor.
fn is_over(view: &SwarmView, task: &str, node: &str) -> bool {
    let mut services = view.services.iter();
    let service = services.find(|service| service.tasks.iter().any(|of| of.id == task));
    service.is_some_and(|service| {
        let mut there = service
            .tasks
            .iter()
            .filter(|of| of.node.as_deref() == Some(node));
        there.all(|of| of.stage == Stage::Ended)
    })
}

#[cfg(test)]
mod tests {
    use super::super::sample::{running, task, view};
    use super::super::wish;
    use super::*;

    fn at(n: u64) -> Duration {
        Duration::from_secs(n)
    }

    #[test]
    fn of_two_services_with_one_address_the_older_has_it_and_the_other_is_told() {
        let mut view = view(vec![
            running("b", "1", &[("HIVE_VIP", "10.0.0.9")]),
            running("a", "2", &[("HIVE_VIP", "10.0.0.9")]),
        ]);
        view.services[1].created = "2026-01-02T00:00:00Z".into();
        // Not even when the older one runs nowhere: who holds it must not depend on the moment.
        view.services[0].tasks.clear();
        let wishes: BTreeMap<_, _> = view
            .services
            .iter()
            .map(|s| (s.id.clone(), wish::wishes(&s.labels)))
            .collect();
        let (claims, complaints) = claims(&view, &wishes);
        let claim = claims.values().next().unwrap();
        assert_eq!((claim.service.name.as_str(), claim.task), ("b", None));
        let [(service, text)] = &complaints[..] else {
            panic!("{complaints:?}");
        };
        assert!(service == "a" && text.contains("service b"), "{text}");
    }

    #[test]
    fn a_new_owner_waits_until_the_former_one_must_have_let_go() {
        let mut service = running("web", "2", &[]);
        service.tasks.push(task("old", "1", Stage::Running));
        let mut view = view(vec![service]);
        let mut owners = OwnerHistory::default();
        owners.note(at(50), Some(("old", "1")), "2");
        assert_eq!(owners.free_at(&view, at(0)), None);
        owners.note(at(60), Some(("t-web", "2")), "2");
        owners.note(at(61), Some(("t-web", "2")), "2");
        assert_eq!(owners.free_at(&view, at(0)), Some(at(60) + PROOF_AGE));
        view.nodes[0].down = true;
        assert_eq!(owners.free_at(&view, at(0)), Some(at(60) + AFTER_DEATH));
        view.nodes[0].down = false;
        view.services[0].tasks[1].stage = Stage::Ended;
        assert_eq!(owners.free_at(&view, at(0)), Some(at(60)));
        // Its host may hold it for the task's successor, in an answer that is older than ours.
        let next = task("next", "1", Stage::Running);
        view.services[0].tasks.push(next);
        assert_eq!(owners.free_at(&view, at(0)), Some(at(60) + PROOF_AGE));
        // The service was deleted and made again: of the old task nothing is known.
        view.services[0].tasks.truncate(1);
        assert_eq!(owners.free_at(&view, at(0)), Some(at(60) + PROOF_AGE));
    }

    #[test]
    fn the_rejected_task_of_an_evicted_host_is_waited_for() {
        let mut service = running("web", "2", &[]);
        service.tasks.push(task("old", "1", Stage::Ended));
        let mut view = view(vec![service]);
        let labels = &mut view.nodes[0].labels;
        labels.insert(EVICTION_LABEL.into(), "unreachable".into());
        let mut owners = OwnerHistory::default();
        owners.note(at(50), Some(("old", "1")), "2");
        for second in [60, 62] {
            owners.note_eviction(at(second), &view);
            owners.note(at(second), Some(("t-web", "2")), "2");
        }
        assert_eq!(owners.free_at(&view, at(0)), Some(at(60) + PROOF_AGE));
    }

    #[test]
    fn a_former_owner_of_long_ago_is_waited_for_no_more() {
        let mut view = view(vec![running("web", "2", &[])]);
        let mut owners = OwnerHistory::default();
        owners.note(at(50), Some(("old", "1")), "2");
        owners.note(at(60), Some(("t-web", "2")), "2");
        assert_eq!(owners.free_at(&view, at(0)), Some(at(60) + PROOF_AGE));
        owners.note(at(90), Some(("t-web", "2")), "2");
        owners.note(at(91), None, "2");
        owners.note(at(99), Some(("t-next", "2")), "2");
        view.services[0].tasks.clear();
        assert_eq!(owners.free_at(&view, at(0)), Some(at(99)));
    }

    #[test]
    fn an_owner_before_the_former_one_is_waited_for_too() {
        let mut service = running("web", "2", &[]);
        service.tasks.push(task("first", "1", Stage::Running));
        service.tasks.push(task("second", "3", Stage::Ended));
        let view = view(vec![service]);
        let mut owners = OwnerHistory::default();
        owners.note(at(50), Some(("first", "1")), "2");
        // Cut off at this moment, its host does not learn of it.
        owners.note(at(60), Some(("second", "3")), "2");
        owners.note(at(62), Some(("t-web", "2")), "2");
        assert_eq!(owners.free_at(&view, at(0)), Some(at(60) + PROOF_AGE));
    }

    #[test]
    fn a_daemon_that_has_just_started_does_not_know_who_had_it() {
        let mut view = view(Vec::new());
        let mut owners = OwnerHistory::default();
        owners.note(at(60), Some(("t", "2")), "2");
        assert_eq!(owners.free_at(&view, at(58)), Some(at(58) + PROOF_AGE));
        assert_eq!(owners.free_at(&view, at(0)), Some(at(60)));
        view.nodes.truncate(1);
        assert_eq!(owners.free_at(&view, at(58)), Some(at(60)), "alone");
    }
}
