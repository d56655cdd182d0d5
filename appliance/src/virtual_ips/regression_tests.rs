//! One test for each bug of this program's predecessor, named after the correct behavior. Where several files
//! stand against one, the test here is the whole decision; the rest is beside the code it is about. What it did
//! wrong with rules and with text of `ip` and `iptables` is in the tests of `hive-links`, what needs
//! partitions and crashes in `tests/follow_simulation`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hive_inventory::follow::{AddressState, FollowReport};
use hive_lease::{Candidate, SHORT_TERM, Voter};
use hive_links::{Address, Interface, Mac};

use super::address::{Moment, Order, Outcome};
use super::decide::{Answer, Container, Containers, Decision, Follower, Kernel, Observation};
use super::leases::Leases;
use super::quorum::{PROOF_AGE, PeerReply};
use super::sample::{running, task, view};
use super::view::{Service, Stage, SwarmView};
use crate::paths::Paths;

/// A daemon on the node `1` and what it sees.
pub(super) struct Fixture {
    pub follower: Follower,
    pub seen: Observation,
    /// The managers that its lease requests reach.
    voters: BTreeMap<String, Voter>,
    now: u64,
    wall: u64,
    pub addresses: BTreeSet<IpAddr>,
}

fn ip() -> IpAddr {
    [10, 0, 0, 101].into()
}

fn web(labels: &[(&str, &str)]) -> Service {
    let vip = [("HIVE_VIP", "10.0.0.101")];
    running("web", "1", &[&vip, labels].concat())
}

impl Fixture {
    fn new(view: SwarmView) -> Self {
        let leases = Leases::new(Candidate::new("h1"), SHORT_TERM);
        let voter = |host| (host, Voter::new(Duration::ZERO));
        let mut fixture = Self {
            follower: Follower::new(leases, None, |_| None),
            voters: view.managers().into_iter().map(voter).collect(),
            seen: Observation {
                me: Some("1".into()),
                ..Observation::default()
            },
            now: 100,
            wall: 5000,
            addresses: BTreeSet::new(),
        };
        fixture.look(view);
        fixture
    }

    /// Replaces the daemon with one that starts from the stored leases and `report`.
    pub fn restart(&mut self, report: &FollowReport) {
        let leases = Leases::new(self.follower.candidate().clone(), SHORT_TERM);
        self.follower = Follower::new(leases, Some(report), |_| Some(17));
    }

    /// Everything answers; the engine runs the tasks that are running here.
    pub fn look(&mut self, view: SwarmView) {
        let tasks = view.services.iter().flat_map(|service| &service.tasks);
        let here = tasks.filter(|t| t.node.as_deref() == Some("1") && t.stage == Stage::Running);
        let container = |n: usize| Container {
            addresses: Some(vec![[172, 18, 0, n as u8 + 2].into()]),
        };
        let running = here.enumerate().map(|(n, t)| (t.id.clone(), container(n)));
        let asked = Duration::from_secs(self.now);
        self.seen.engine = Some(Containers {
            asked,
            running: running.collect(),
        });
        for other in ["2", "3"] {
            let word = PeerReply { asked, last: None };
            self.seen.heard.insert(other.into(), word);
        }
        self.seen.swarm = Some(Answer {
            asked,
            came: asked,
            view: Arc::new(view),
        });
    }

    pub fn view(&self) -> SwarmView {
        SwarmView::clone(&self.seen.swarm.as_ref().unwrap().view)
    }

    fn interfaces(&self) -> Vec<Interface> {
        let address = |ip, prefix, ours| Address { ip, prefix, ours };
        let own = address([10, 0, 0, 1].into(), 24, false);
        let ours = self.addresses.iter().map(|ip| address(*ip, 32, true));
        vec![Interface {
            name: "eth0".into(),
            index: 2,
            mac: None,
            up: true,
            addresses: [own].into_iter().chain(ours).collect(),
        }]
    }

    pub fn decide(&mut self) -> Decision {
        let asked = Duration::from_secs(self.now);
        let interfaces = self.interfaces();
        self.seen.kernel = Some(Kernel { asked, interfaces });
        let at = self.moment();
        let decision = self.follower.decide(at, &self.seen);
        if let Some(request) = &decision.leases.request {
            for (host, voter) in &mut self.voters {
                let votes = voter.vote(at.now, "h1", request);
                self.follower.voted(at.now, host, request, votes);
            }
        }
        decision
    }

    pub fn moment(&self) -> Moment {
        Moment {
            now: Duration::from_secs(self.now),
            wall: self.wall,
        }
    }

    /// Seconds in which everything answers and every order is carried out; all that was ordered.
    fn live(&mut self, seconds: u64) -> Vec<Order> {
        let mut all = Vec::new();
        for _ in 0..seconds {
            self.now += 1;
            self.wall += 1;
            self.look(self.view());
            all.extend(self.settle());
        }
        all
    }

    pub fn settle(&mut self) -> Vec<Order> {
        let mut all = Vec::new();
        loop {
            let Decision { orders, leases, .. } = self.decide();
            if orders.is_empty() && leases.request.is_none() {
                return all;
            }
            for (ip, turn, order) in orders {
                let outcome = match &order {
                    Order::Probe(_) => Outcome::Probed(Ok(None)),
                    Order::Add(_) => {
                        self.addresses.insert(ip);
                        Outcome::Added(Ok(()))
                    }
                    Order::Announce(_) => Outcome::Announced(Ok(())),
                    Order::Ping(..) => Outcome::Pinged(Ok(true)),
                    Order::Remove(_) => {
                        self.addresses.remove(&ip);
                        Outcome::Removed(Ok(()))
                    }
                };
                all.push(order);
                let at = self.moment();
                self.follower.outcome(at, ip, turn, outcome);
            }
        }
    }

    /// Seconds in which everything answers and no order is carried out, up to the first orders.
    fn until_orders(&mut self) -> Vec<(IpAddr, u64, Order)> {
        for _ in 0..30 {
            self.now += 1;
            self.look(self.view());
            let orders = self.decide().orders;
            if !orders.is_empty() {
                return orders;
            }
        }
        Vec::new()
    }

    /// A daemon that has held the address for a while.
    pub fn holding(labels: &[(&str, &str)]) -> Self {
        let mut fixture = Self::new(view(vec![web(labels)]));
        fixture.live(10);
        assert!(fixture.addresses.contains(&ip()), "{:?}", fixture.report());
        fixture
    }

    pub fn report(&mut self) -> FollowReport {
        self.decide().report
    }

    fn complains(&mut self, words: &str) {
        let complaints = self.report().complaints;
        let there = complaints.iter().any(|c| c.text.contains(words));
        assert!(there, "{words}: {complaints:?}");
    }
}

#[test]
fn an_address_left_by_a_crash_is_removed() {
    let mut fixture = Fixture::new(view(vec![running(
        "web",
        "2",
        &[("HIVE_VIP", "10.0.0.101")],
    )]));
    fixture.addresses.insert(ip());
    let orders = fixture.live(1);
    assert!(matches!(orders[..], [Order::Remove(_)]), "{orders:?}");
}

#[test]
fn the_labels_of_a_dead_node_are_removed() {
    let mut view = view(vec![running("web", "2", &[("HIVE_MARK", "web")])]);
    let stale = [("web", "true"), ("hive.mark.web", "id-web")];
    view.nodes[2].labels = stale.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
    view.nodes[2].down = true;
    let relabels = Fixture::new(view).decide().relabels;
    assert_eq!(relabels.len(), 1, "the living one has to wait");
    assert_eq!(relabels[0].node, "3");
    assert!(relabels[0].labels.values().all(Option::is_none));
}

#[test]
fn a_partitioned_host_releases_its_addresses() {
    let mut fixture = Fixture::holding(&[]);
    fixture.voters.retain(|host, _| host == "h1");
    for _ in 0..PROOF_AGE.as_secs() {
        assert!(fixture.report().fenced.is_none());
        fixture.now += 1;
        // Its own engine and a leader without a majority go on answering.
        let asked = Duration::from_secs(fixture.now);
        fixture.seen.engine.as_mut().unwrap().asked = asked;
        fixture.seen.swarm.as_mut().unwrap().asked = asked;
        fixture.settle();
    }
    assert!(fixture.addresses.is_empty());
    assert!(fixture.report().fenced.unwrap().contains("h2, h3"));
}

#[test]
fn a_duplicate_address_and_failures_are_reported() {
    let mut fixture = Fixture::new(view(vec![web(&[])]));
    let (ip, turn, order) = fixture.until_orders().remove(0);
    assert!(matches!(order, Order::Probe(_)));
    let other = Outcome::Probed(Ok(Some(Mac([2, 0, 0, 0, 0, 7]))));
    let at = fixture.moment();
    fixture.follower.outcome(at, ip, turn, other);
    fixture.complains("02:00:00:00:00:07");
    let (ip, turn, _) = fixture.until_orders().remove(0);
    let at = fixture.moment();
    fixture
        .follower
        .outcome(at, ip, turn, Outcome::Probed(Ok(None)));
    let (ip, turn, order) = fixture.decide().orders.remove(0);
    assert!(matches!(order, Order::Add(_)));
    let refused = Outcome::Added(Err("the kernel is not amused".into()));
    fixture.follower.outcome(at, ip, turn, refused);
    fixture.complains("not amused");
}

#[test]
fn several_replicas_have_one_owner() {
    let mut service = web(&[]);
    service.single = false;
    service.tasks.push(task("a-younger", "2", Stage::Running));
    service.tasks[1].created = "2026-02-01T00:00:00Z".into();
    let mut fixture = Fixture::new(view(vec![service]));
    fixture.live(20);
    assert!(fixture.addresses.contains(&ip()));
    let mut view = fixture.view();
    view.services[0].tasks[0].created = "2026-03-01T00:00:00Z".into();
    fixture.look(view);
    fixture.live(5);
    assert!(
        fixture.addresses.contains(&ip()),
        "the lease decides, not the age of the tasks"
    );
    fixture.voters.clear();
    fixture.live(SHORT_TERM.as_secs());
    assert!(fixture.addresses.is_empty());
}

#[test]
fn two_services_with_one_address_are_reported() {
    let mut second = web(&[]);
    (second.id, second.name) = ("z".into(), "mail".into());
    let mut fixture = Fixture::new(view(vec![web(&[]), second]));
    fixture.live(10);
    fixture.complains("belongs to the service web");
}

#[test]
fn an_existing_address_is_announced_repeatedly() {
    let mut fixture = Fixture::holding(&[("HIVE_ROUTER", "10.0.0.1")]);
    let report = fixture.report();
    fixture.restart(&report);
    let orders = fixture.live(70);
    let announced = orders
        .iter()
        .filter(|o| matches!(o, Order::Announce(_)))
        .count();
    let asked = orders
        .iter()
        .filter(|o| matches!(o, Order::Ping(..)))
        .count();
    assert!(announced >= 5 && asked >= 2, "{announced} {asked}");
}

#[test]
fn the_address_follows_the_running_task() {
    let mut service = web(&[]);
    service.tasks[0].stage = Stage::Coming;
    let mut fixture = Fixture::new(view(vec![service]));
    assert_eq!(fixture.live(20), []);
    // Unhealthy: the engine lists it no more, before the swarm says anything.
    let mut fixture = Fixture::holding(&[]);
    fixture.seen.engine.as_mut().unwrap().running.clear();
    fixture.settle();
    assert!(fixture.addresses.is_empty());
}

#[test]
fn nat_follows_a_task_replaced_on_the_same_node() {
    let mut fixture = Fixture::holding(&[("HIVE_DNAT_PORTS", "80")]);
    let leads = |fixture: &mut Fixture| fixture.decide().leads.unwrap();
    assert_eq!(leads(&mut fixture)[0].container.to_string(), "172.18.0.2");
    let running = &mut fixture.seen.engine.as_mut().unwrap().running;
    let addresses = Some(vec![[172, 18, 0, 77].into()]);
    running.insert("t-web".into(), Container { addresses });
    assert_eq!(leads(&mut fixture)[0].container.to_string(), "172.18.0.77");
}

#[test]
fn changed_labels_and_recreated_services_take_effect() {
    let mut fixture = Fixture::holding(&[]);
    let mut view = fixture.view();
    let labels = &mut view.services[0].labels;
    labels.insert("HIVE_ROUTER".into(), "10.0.0.1".into());
    labels.insert("HIVE_DNAT_PORTS".into(), "80,53/udp".into());
    fixture.look(view);
    let asked = |order: &Order| matches!(order, Order::Ping(..));
    assert!(fixture.settle().iter().any(asked));
    assert_eq!(fixture.decide().leads.unwrap()[0].ports.len(), 2);
    // Deleted and made again between two looks.
    let mut view = fixture.view();
    view.services[0].id = "another".into();
    view.services[0].tasks[0].id = "t-another".into();
    fixture.look(view);
    fixture.live(10);
    assert!(fixture.addresses.contains(&ip()));
}

#[tokio::test]
async fn a_lost_connection_to_docker_is_a_recoverable_error() {
    let engine = super::engine::Engine::new(&Paths::below(Path::new("/nowhere")));
    let lost = engine.read_membership().await.unwrap_err().to_string();
    assert!(lost.contains("/nowhere/run/docker.sock"), "{lost}");
    assert!(engine.read_containers().await.is_err());
    assert!(engine.watch_events(|| {}).await.is_err());
}

#[test]
fn a_version_conflict_at_a_label_keeps_the_addresses() {
    let mut fixture = Fixture::holding(&[("HIVE_MARK", "web")]);
    // Set since the start, and never seen to be carried out.
    fixture.follower.relabelled(fixture.moment(), "1");
    assert_eq!(
        fixture.decide().relabels,
        [],
        "decided by what was read before"
    );
    fixture.now += 1;
    fixture.look(fixture.view());
    assert_eq!(fixture.decide().relabels.len(), 1, "read anew");
    assert!(fixture.addresses.contains(&ip()));
}

#[test]
fn a_worker_holds_addresses_too() {
    let mut view = view(vec![web(&[])]);
    view.nodes[0].manager = false;
    view.nodes[0].leader = false;
    let mut worker = Fixture::new(view);
    worker.live(10);
    assert!(worker.addresses.contains(&ip()));
}

#[test]
fn setting_the_clock_releases_nothing() {
    let mut fixture = Fixture::holding(&[]);
    for wall in [0, u64::MAX / 2] {
        fixture.wall = wall;
        let orders = fixture.live(3);
        assert!(!orders.iter().any(|o| matches!(o, Order::Remove(_))));
    }
}

#[test]
fn an_address_removed_by_hand_is_restored() {
    let mut fixture = Fixture::holding(&[]);
    fixture.addresses.clear();
    fixture.live(2);
    assert!(
        fixture.addresses.contains(&ip()),
        "removed by hand, and back"
    );
}

#[test]
fn an_unreachable_router_delays_no_other_address() {
    let mut other = running("mail", "1", &[("HIVE_VIP", "10.0.0.102")]);
    other.tasks[0].stage = Stage::Coming;
    let mut fixture = Fixture::new(view(vec![web(&[("HIVE_ROUTER", "10.0.0.1")]), other]));
    fixture.live(10);
    // The question to the router is never answered.
    let asked = |orders: &[(IpAddr, u64, Order)]| {
        orders
            .iter()
            .any(|(_, _, order)| matches!(order, Order::Ping(..)))
    };
    for _ in 0..80 {
        fixture.now += 1;
        fixture.look(fixture.view());
        let orders = fixture.decide().orders;
        if asked(&orders) {
            break;
        }
        for (ip, turn, _) in orders {
            let at = fixture.moment();
            fixture
                .follower
                .outcome(at, ip, turn, Outcome::Announced(Ok(())));
        }
    }
    let mut view = fixture.view();
    view.services[1].tasks[0].stage = Stage::Running;
    fixture.look(view);
    let orders = fixture.until_orders();
    let probed = |(_, _, order): &(IpAddr, u64, Order)| matches!(order, Order::Probe(_));
    assert!(orders.iter().any(probed), "{orders:?}");
}

#[test]
fn a_restarted_daemon_keeps_its_addresses() {
    let mut fixture = Fixture::holding(&[]);
    let report = fixture.report();
    fixture.restart(&report);
    // Nothing has answered yet.
    let seen = std::mem::take(&mut fixture.seen);
    fixture.seen.me.clone_from(&seen.me);
    assert!(fixture.decide().orders.is_empty(), "kept by the last proof");
    fixture.seen = seen;
    fixture.now += 1;
    fixture.look(fixture.view());
    let orders = fixture.settle();
    assert!(
        !orders
            .iter()
            .any(|o| matches!(o, Order::Probe(_) | Order::Remove(_)))
    );
    let address = &fixture.report().addresses[0];
    assert_eq!(address.state, AddressState::Held);
    assert_eq!(address.since.as_deref(), Some("1970-01-01T00:00:17Z"));
    // A daemon that starts after its last proof has run out keeps nothing.
    fixture.restart(&report);
    fixture.seen = Observation::default();
    fixture.now += 60;
    fixture.settle();
    assert!(fixture.addresses.is_empty());
}

#[test]
fn an_invalid_address_is_reported() {
    let mut bad = running(
        "bad",
        "1",
        &[("HIVE_VIP", "10.0.0.7@eth0"), ("HIVE_VIP0", "192.0.2.9")],
    );
    bad.labels
        .insert("HIVE_VIP1".into(), "10.0.0.8/24@wan9".into());
    let mut fixture = Fixture::new(view(vec![web(&[]), bad]));
    fixture.live(10);
    assert_eq!(fixture.addresses, BTreeSet::from([ip()]), "others go on");
    for words in [
        "HIVE_VIP: `10.0.0.7@eth0`",
        "192.0.2.9 is in no network",
        "wan9",
    ] {
        fixture.complains(words);
    }
}

/// Not even with everything wrong at once is there more than one complaint for a cause.
#[test]
fn warnings_are_logged_once() {
    let mut fixture = Fixture::new(view(vec![web(&[("HIVE_VIP9", "x")])]));
    fixture.live(10);
    let report = fixture.report();
    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    for complaint in report.complaints {
        *counts.entry(complaint).or_default() += 1;
    }
    assert!(
        !counts.is_empty() && counts.values().all(|n| *n == 1),
        "{counts:?}"
    );
}
