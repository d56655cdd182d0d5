//! The whole decision, where what an earlier daemon did or the swarm does in between must not show.

use super::super::regression_tests::Fixture;
use super::super::sample::task;
use super::super::view::Stage;
use super::*;

#[test]
fn a_daemon_that_starts_anew_leaves_the_rules_of_ports_as_they_are() {
    let mut fixture = Fixture::holding(&[("HIVE_DNAT_PORTS", "80")]);
    let before = fixture.decide().leads.unwrap();
    assert_eq!(before.len(), 1);
    let report = fixture.report();
    fixture.restart(&report);
    // The kernel is the last that answers.
    fixture.seen.kernel = None;
    let at = fixture.moment();
    assert_eq!(fixture.follower.decide(at, &fixture.seen).leads, None);
    let mut decision = fixture.decide();
    assert_eq!(decision.leads, None, "it is being added");
    let (ip, turn, order) = decision.orders.remove(0);
    assert!(matches!(order, Order::Add(_)), "{order:?}");
    let added = Outcome::Added(Ok(()));
    fixture.follower.outcome(at, ip, turn, added);
    assert_eq!(fixture.decide().leads, Some(before));
}

#[test]
fn an_address_stays_when_the_task_beside_its_successor_ends() {
    let mut fixture = Fixture::holding(&[("HIVE_DNAT_PORTS", "80")]);
    let mut view = fixture.view();
    let mut next = task("t-next", "1", Stage::Running);
    next.created = "2026-02-01T00:00:00Z".into();
    view.services[0].tasks.push(next);
    fixture.look(view);
    assert_eq!(fixture.settle(), []);
    // The engine knows it before the swarm says so.
    let running = &mut fixture.seen.engine.as_mut().unwrap().running;
    running.remove("t-web");
    let successor = running["t-next"].addresses.as_ref().unwrap()[0];
    assert_eq!(fixture.settle(), []);
    assert_eq!(fixture.decide().leads.unwrap()[0].container, successor);
    // Or the swarm is first, and the engine does not tell of the successor yet.
    let mut view = fixture.view();
    view.services[0].tasks[0].wanted = false;
    fixture.look(view);
    fixture
        .seen
        .engine
        .as_mut()
        .unwrap()
        .running
        .remove("t-next");
    assert_eq!(fixture.settle(), []);
    // A task that Swarm has given up keeps it until its container exits, since no other host has one.
    let mut view = fixture.view();
    view.services[0].tasks[0].stage = Stage::Ended;
    view.services[0].tasks[1].wanted = false;
    fixture.look(view);
    assert_eq!(fixture.settle(), []);
    fixture.seen.engine.as_mut().unwrap().running.clear();
    fixture.settle();
    assert!(fixture.addresses.is_empty());
}

#[test]
fn rules_stay_until_docker_has_told_the_containers_addresses() {
    let mut fixture = Fixture::holding(&[("HIVE_DNAT_PORTS", "80")]);
    let running = &mut fixture.seen.engine.as_mut().unwrap().running;
    running.get_mut("t-web").unwrap().addresses = None;
    assert_eq!(fixture.decide().leads, None);
}
