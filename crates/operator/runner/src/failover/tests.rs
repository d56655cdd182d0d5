use bollard::models::NodeState::{self, DOWN, READY};
use bollard::models::TaskState::{self, PENDING, RUNNING, STARTING};

use super::snapshot::{Service, Snapshot, Task};
use super::{Outage, Recovery};

/// Node `a` in the given state, and the service `db`.
fn swarm(a: NodeState, replicas: Option<usize>, tasks: &[(&str, TaskState)]) -> Snapshot {
    let task = |&(host, state): &(&str, TaskState)| Task {
        host: (state != PENDING).then(|| host.into()),
        state,
        error: (state == PENDING).then(|| "no suitable node".into()),
    };
    Snapshot {
        nodes: [("a".into(), a)].into(),
        services: [(
            "db".into(),
            Service {
                replicas,
                tasks: tasks.iter().map(task).collect(),
            },
        )]
        .into(),
        ..Snapshot::default()
    }
}

#[test]
fn recovery_is_the_last_start_on_another_host() {
    let mut outage = Outage::new("a", swarm(READY, Some(1), &[("a", RUNNING)]));
    for (seconds, node, task) in [
        (12.0, READY, ("a", RUNNING)),
        (20.0, DOWN, ("b", RUNNING)),
        (22.0, DOWN, ("b", STARTING)),
        (40.0, DOWN, ("b", RUNNING)),
    ] {
        outage.observe(seconds, swarm(node, Some(1), &[task]));
        assert!(!outage.is_over());
    }
    outage.observe(50.0, swarm(DOWN, Some(1), &[("b", RUNNING)]));
    assert!(outage.is_over());
    assert_eq!(outage.services["db"], Recovery::Recovered { seconds: 40.0 });
    assert!(outage.text().contains("   20 s  node a is down\n"));
}

#[test]
fn tasks_that_cannot_move_fail_a_service_only_if_none_is_left() {
    let (a, b, pending) = (("a", RUNNING), ("b", RUNNING), ("", PENDING));
    for (replicas, before, after, result) in [
        (Some(1), vec![b], vec![b], "unaffected"),
        (
            Some(1),
            vec![a],
            vec![pending],
            "failed: 0 of 1 tasks run; no suitable node",
        ),
        (Some(2), vec![a, b], vec![pending, b], "degraded: 1 of 2"),
        (
            Some(2),
            vec![a, b],
            vec![("b", STARTING), b],
            "failed: 1 of 2",
        ),
        (None, vec![a, b], vec![b], "unaffected"),
        (None, vec![a], vec![], "failed: 0 of 1"),
    ] {
        let mut outage = Outage::new("a", swarm(READY, replicas, &before));
        assert!(outage.failure().is_some());
        outage.observe(30.0, swarm(DOWN, replicas, &after));
        assert!(outage.text().contains(result), "{}", outage.text());
        assert_eq!(outage.failure().is_some(), result.starts_with("failed"));
    }
}

#[test]
fn a_stable_swarm_has_all_nodes_and_tasks() {
    let is_stable = |node, task| {
        swarm(node, Some(1), &[("a", task)])
            .check_stability()
            .is_ok()
    };
    assert!(is_stable(READY, RUNNING) && !is_stable(DOWN, RUNNING) && !is_stable(READY, STARTING));
}
