//! Which service has a virtual IP, and where its task has been.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use super::quorum::PROOF_AGE;
use super::view::{Service, SwarmView, Task};
use super::wish::{Wish, Wishes};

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

/// The hosts of the task that a virtual IP follows, as this host has observed them.
#[derive(Debug, Clone, Default)]
pub struct OwnerHistory {
    /// Whether another host may have had the address until recently.
    pub was_elsewhere: bool,
    /// Since when it follows a task on this host.
    mine_since: Option<Duration>,
}

impl OwnerHistory {
    /// Records a view that arrived at `at`, in which the followed task is on `node`.
    pub fn note(&mut self, at: Duration, node: Option<&str>, me: &str) {
        if node == Some(me) {
            // Once the former owner has released it, a restart of the container here need not wait.
            self.was_elsewhere &= at < *self.mine_since.get_or_insert(at) + PROOF_AGE;
        } else {
            self.mine_since = None;
            self.was_elsewhere |= node.is_some();
        }
    }

    /// When this host may acquire the address in a swarm of one node, which needs no lease; `None` if it is not the
    /// owner. A node that was just removed may keep it for [`PROOF_AGE`].
    pub fn free_at(&self) -> Option<Duration> {
        Some(self.mine_since? + PROOF_AGE * u32::from(self.was_elsewhere))
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::{running, view};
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
    fn only_a_recent_former_owner_is_waited_for() {
        let mut owners = OwnerHistory::default();
        owners.note(at(50), Some("1"), "2");
        assert_eq!(owners.free_at(), None);
        owners.note(at(60), Some("2"), "2");
        assert_eq!(owners.free_at(), Some(at(60) + PROOF_AGE));
        owners.note(at(90), Some("2"), "2");
        owners.note(at(91), None, "2");
        owners.note(at(99), Some("2"), "2");
        assert_eq!(owners.free_at(), Some(at(99)));
    }
}
