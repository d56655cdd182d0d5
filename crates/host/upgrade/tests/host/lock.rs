//! The guarantees that the simulation assumes of Docker.

use hive_testkit::Engine;
use hive_upgrade::swarm::{self, Availability, Change, Lock};

#[tokio::test]
async fn docker_refuses_a_second_lock_and_stale_changes() {
    if let Some(reason) = Engine::missing() {
        return hive_testkit::skip(reason);
    }
    let directory = tempfile::tempdir().unwrap();
    let engine = Engine::swarm(directory.path());
    let socket = engine.socket();
    let apply = async |change| swarm::apply(&socket, &change).await.is_ok();
    let observe = async || swarm::observe(&socket).await.unwrap();
    let lock = |host: &str| Lock {
        host: host.into(),
        boot_id: "1".into(),
        availability: Some(Availability::PAUSE),
    };

    assert!(observe().await.lock.is_none());
    assert!(apply(Change::Lock(lock("h1"))).await);
    assert!(!apply(Change::Lock(lock("h2"))).await);
    let (id, held) = observe().await.lock.unwrap();
    assert_eq!(held, lock("h1"));
    assert!(apply(Change::Unlock(id.clone())).await);
    assert!(apply(Change::Lock(lock("h2"))).await);
    assert!(!apply(Change::Unlock(id)).await);

    // Docker itself updates a new node several times.
    for _ in 0..100 {
        let node = observe().await.nodes.remove(0);
        if apply(Change::Availability(node.clone(), Availability::DRAIN)).await {
            assert!(node.is_leader && !node.is_changing_role);
            assert!(!apply(Change::Availability(node, Availability::ACTIVE)).await);
            break;
        }
    }
    assert_eq!(observe().await.nodes[0].availability, Availability::DRAIN);
}
