//! Records of volumes in the Raft of a real Docker Engine, which runs in namespaces of its own.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::net::{IpAddr, Ipv4Addr};

use bollard::models::ConfigSpec;
use bollard::{API_DEFAULT_VERSION, Docker};
use hive_appliance::paths::Paths;
use hive_appliance::swarm::{Engine, Written};
use hive_volumes::relocation::Policy;
use hive_volumes::{Birth, Identity, State};

fn documents() -> (Identity, State) {
    let identity = include_str!("../../crates/host/volumes/tests/golden/record-1.json");
    let state = include_str!("../../crates/host/volumes/tests/golden/state-1.json");
    (
        serde_json::from_str(identity).unwrap(),
        serde_json::from_str(state).unwrap(),
    )
}

#[tokio::test]
async fn changes_are_a_compare_and_swap() {
    if let Some(why) = hive_testkit::Engine::missing() {
        hive_testkit::skip(why);
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let _engine = hive_testkit::Engine::start(folder.path());
    let paths = Paths::below(folder.path());
    let own = IpAddr::V4(Ipv4Addr::new(10, 77, 0, 1));
    let engine = Engine::new(&paths, Default::default(), own, &[]);
    let refused = engine.volume_records().await.unwrap_err();
    assert!(
        refused.contains("reading the records of volumes"),
        "{refused}"
    );
    engine.act(&hive_membership::Action::Init).await.unwrap();
    assert!(engine.volume_records().await.unwrap().volumes.is_empty());

    assert!(!engine.is_in_maintenance().await.unwrap());
    let docker = paths.docker.to_str().unwrap();
    let docker = Docker::connect_with_unix(docker, 60, API_DEFAULT_VERSION).unwrap();
    let mut policy = Policy::default();
    for seconds in [policy.replace_after, Some(60), None, policy.replace_after] {
        policy.replace_after = seconds;
        hive_records::store_policy(&docker, &policy).await.unwrap();
        assert_eq!(engine.volume_policy().await.unwrap(), policy);
    }
    policy.verify = "22:00-04:00".parse().unwrap();
    hive_records::store_policy(&docker, &policy).await.unwrap();
    assert_eq!(engine.volume_policy().await.unwrap(), policy);
    let lock = ConfigSpec {
        name: Some(hive_upgrade::swarm::LOCK.into()),
        data: Some("e30=".into()),
        ..ConfigSpec::default()
    };
    docker.create_config(lock).await.unwrap();
    assert!(engine.is_in_maintenance().await.unwrap());

    let (identity, state) = documents();
    let create = || engine.create_volume(&identity, &state);
    assert_eq!(create().await.unwrap(), Written::Done);
    assert_eq!(create().await.unwrap(), Written::Overtaken);
    let first = engine.volume_records().await.unwrap().volumes["db"].clone();
    assert_eq!((&first.identity, &first.state), (&identity, &state));

    // The same again is a change of its own, so what was read before is old.
    assert_eq!(
        engine.change_volume(&first, &state).await.unwrap(),
        Written::Done
    );
    let later = first.state.changed(|next| next.birth = Birth::Minted);
    let late = engine.change_volume(&first, &later).await.unwrap();
    assert_eq!(late, Written::Overtaken);
    let second = engine.volume_records().await.unwrap().volumes["db"].clone();
    assert_eq!(second.state, state);
    assert!(second.version > first.version);
    assert_eq!(
        engine.change_volume(&second, &later).await.unwrap(),
        Written::Done
    );
    let third = engine.volume_records().await.unwrap().volumes["db"].clone();
    assert_eq!((&third.identity, &third.state), (&identity, &later));

    // One that is gone is gone, and a late change or removal does not touch its successor.
    engine.forget_volume(&third).await.unwrap();
    engine.forget_volume(&third).await.unwrap();
    assert_eq!(create().await.unwrap(), Written::Done);
    let late = engine.change_volume(&third, &later).await.unwrap();
    assert_eq!(late, Written::Overtaken);
    engine.forget_volume(&third).await.unwrap();
    assert_eq!(engine.volume_records().await.unwrap().volumes.len(), 1);
}
