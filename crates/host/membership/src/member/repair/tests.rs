use hive_inventory::node::SwarmRole;

use crate::effect::{Action, Effect};
use crate::event::Event;
use crate::member::bench::{Bench, full, joined, leader, manager, swarm, worker};
use crate::message::Message;
use crate::swarm::{Local, Node, Ticket};

fn disconnected() -> Local {
    Local::Worker {
        node: "n1".into(),
        alone: true,
        moved: None,
    }
}

fn receive(bench: &mut Bench, message: Message) -> Vec<Effect> {
    let from = full("h2");
    bench.tells(Event::Heard { from, message })
}

fn invitation() -> Message {
    Message::Token {
        nonce: joined().disk,
        known: swarm(0),
        ticket: Ticket::default(),
        managers: Vec::new(),
    }
}

fn unlisted() -> Message {
    Message::Unlisted {
        node: "n1".into(),
        known: swarm(0),
    }
}

fn leaves(effects: &[Effect]) -> bool {
    effects.contains(&Effect::Act(Action::Leave))
}

/// A node that has observed these states of Docker.
fn after(states: impl IntoIterator<Item = Local>) -> Bench {
    let mut bench = Bench::with(joined());
    for local in states {
        bench.docker(local);
    }
    bench
}

/// The sole manager's view of three nodes.
fn view(change: impl FnOnce(&mut Vec<Node>)) -> Local {
    let mut local = leader(3);
    if let Local::Manager {
        quorum: Some(quorum),
        ..
    } = &mut local
    {
        for node in &mut quorum.nodes[1..] {
            (node.manager, node.reachable) = (false, false);
        }
        change(&mut quorum.nodes);
    }
    local
}

fn hello(bench: &mut Bench, host: &str, role: SwarmRole, node: Option<&str>) -> Vec<Effect> {
    bench.hears(host, |hello| {
        (hello.role, hello.known) = (role, Some(swarm(0)));
        hello.node = node.map(str::to_owned);
        hello.keeps = role == SwarmRole::Lost;
    })
}

#[test]
fn an_invited_node_joins_again_once_dockers_retries_have_failed() {
    let mut bench = after([worker(), disconnected()]);
    assert!(!leaves(&receive(&mut bench, invitation())));
    bench.waits(90);
    assert!(leaves(&receive(&mut bench, invitation())));
}

#[test]
fn a_late_invitation_does_not_affect_a_node_that_recovered() {
    for recovered in [worker(), manager("cluster"), leader(3)] {
        let mut bench = after([worker(), disconnected()]);
        bench.waits(90);
        bench.docker(recovered);
        assert!(!leaves(&receive(&mut bench, invitation())));
    }
}

#[test]
fn a_node_that_an_older_leader_removed_after_a_failed_promotion_joins_again() {
    let mut bench = after([worker(), disconnected()]);
    assert!(leaves(&receive(&mut bench, unlisted())));
}

#[test]
fn a_node_that_the_operator_removed_stays_out() {
    let mut invited = after([worker(), disconnected()]);
    receive(&mut invited, invitation());
    for mut bench in [
        after([worker()]),
        after([disconnected()]),
        after([worker(), Local::Pending, disconnected()]),
        after([manager("cluster"), worker(), disconnected()]),
        invited,
    ] {
        bench.waits(600);
        assert!(!leaves(&receive(&mut bench, unlisted())));
        assert!(bench.wait().contains("`hive rejoin h1`"));
    }
}

#[test]
fn the_leader_invites_a_host_only_while_the_swarm_lists_it() {
    let invites = |change: fn(&mut Vec<Node>), role| {
        let mut bench = after([]);
        let mut effects = Vec::new();
        for _ in 0..5 {
            effects = hello(&mut bench, "h2", role, Some("n2"));
            bench.docker(view(change));
            bench.waits(8);
        }
        effects.iter().any(|effect| {
            matches!(effect, Effect::Send { to, message: Message::Token { nonce: 7, .. } } if *to == full("h2"))
        })
    };
    assert!(invites(|_| {}, SwarmRole::Joining));
    assert!(invites(|n| n[1].id = "newer".into(), SwarmRole::Worker));
    assert!(!invites(|_| {}, SwarmRole::Worker));
    assert!(!invites(|n| n[1].drained = true, SwarmRole::Joining));
    assert!(!invites(|n| drop(n.remove(1)), SwarmRole::Joining));
}

#[test]
fn promotions_run_one_at_a_time() {
    let promotes = |local| {
        let effects = after([]).docker(local);
        effects.iter().any(|e| matches!(e, Effect::Act(_)))
    };
    assert!(!promotes(view(|n| n[1].manager = true)));
    assert!(promotes(view(
        |n| (n[1].manager, n[1].reachable) = (true, true)
    )));
}

#[test]
fn each_failed_promotion_doubles_the_delay_before_the_next() {
    let mut bench = after([]);
    for (failed, next, delay) in [("a", "b", 30), ("b", "c", 60)] {
        let entry = |id: &str, ready| view(|n| (n[1].id, n[1].ready) = (id.into(), ready));
        bench.docker(entry(failed, false));
        hello(&mut bench, "h2", SwarmRole::Joining, Some(failed));
        bench.waits(delay - 1);
        let promotion = Action::Promote(next.into());
        assert!(
            !bench
                .docker(entry(next, true))
                .contains(&Effect::Act(promotion.clone()))
        );
        assert!(bench.status().notices.concat().contains("tcp 2377 on h2"));
        bench.waits(1);
        assert_eq!(bench.member.acting, Some(promotion.clone()));
        bench.done(promotion, Ok(()));
    }
}

#[test]
fn only_a_sole_manager_that_hears_no_other_resets_raft() {
    use SwarmRole::{Joining, Lost, Worker};
    let sole = || view(|n| n[2].ready = false);
    for (before, h2, h3, resets) in [
        (
            sole(),
            (Joining, Some("n2")),
            Some((Worker, Some("n3"))),
            true,
        ),
        (sole(), (Joining, None), Some((Worker, Some("n3"))), true),
        (sole(), (Joining, None), Some((Joining, None)), false),
        (
            sole(),
            (Joining, Some("n2")),
            Some((Lost, Some("n3"))),
            false,
        ),
        (sole(), (Joining, Some("n2")), None, false),
        (
            sole(),
            (Worker, Some("n2")),
            Some((Worker, Some("n3"))),
            false,
        ),
        (
            leader(3),
            (Joining, Some("n2")),
            Some((Joining, Some("n3"))),
            false,
        ),
    ] {
        let mut bench = after([before, manager("cluster")]);
        for _ in 0..15 {
            hello(&mut bench, "h2", h2.0, h2.1);
            if let Some((role, node)) = h3 {
                hello(&mut bench, "h3", role, node);
            }
            bench.waits(5);
        }
        let action = resets.then_some(Action::ForceNewCluster);
        assert_eq!(bench.member.acting, action, "{h2:?} {h3:?}");
        assert_eq!(bench.member.record().founding, resets.then_some(0));
    }
}
