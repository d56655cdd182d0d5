//! Replica counts, the container probe and the saved swarm state, on a real engine.

use std::collections::BTreeMap;

use hive_testkit::{Engine, wait};
use hive_upgrade::agent::Agent;
use hive_upgrade::services::Replicas;
use hive_upgrade::swarm::{self, Lock, Record, Swarm};

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.unwrap().block_on(future)
}

fn observe(engine: &Engine) -> Swarm {
    block_on(swarm::observe(&engine.socket())).unwrap()
}

#[test]
fn running_failing_and_unplaceable_replicas_are_distinguished() {
    if let Some(reason) = Engine::missing() {
        return hive_testkit::skip(reason);
    }
    let directory = tempfile::tempdir().unwrap();
    let engine = Engine::swarm(directory.path());
    engine.load("sleep", "");
    for (name, option, seconds) in [
        ("good", "--replicas=2", "999"),
        ("global", "--mode=global", "999"),
        ("failing", "--restart-delay=1h", "invalid"),
        ("unplaceable", "--constraint=node.hostname==other", "999"),
        ("job", "--mode=replicated-job", "1"),
    ] {
        let create = [
            "service",
            "create",
            "-d",
            "--no-resolve-image",
            "--network=host",
            "--name",
            name,
        ];
        engine.docker(
            &[
                &create[..],
                &[option, "--entrypoint=sleep", "sleep", seconds],
            ]
            .concat(),
        );
    }
    let replicas = |desired, running, unplaceable, error: Option<&str>| Replicas {
        desired,
        running,
        unplaceable,
        error: error.map(str::to_owned),
    };
    let expected = BTreeMap::from([
        ("good".to_owned(), replicas(2, 2, 0, None)),
        ("global".to_owned(), replicas(1, 1, 0, None)),
        (
            "failing".to_owned(),
            replicas(1, 0, 0, Some("task: non-zero exit (1)")),
        ),
        ("unplaceable".to_owned(), replicas(1, 0, 1, None)),
    ]);
    wait("the expected replicas", || {
        (observe(&engine).services? == expected).then_some(())
    });

    let lock = Lock {
        host: "h1".into(),
        boot_id: "1".into(),
        availability: None,
    };
    let record = Record {
        replicas: [("good".into(), 2)].into(),
        images: ["new".into()].into(),
    };
    block_on(swarm::lock(&engine.socket(), lock.clone(), record.clone())).unwrap();
    assert_eq!(observe(&engine).record, record);
    // What an older release reads and writes.
    let stored = engine.docker(&[
        "config",
        "inspect",
        "--format={{printf \"%s\" .Spec.Data}}",
        swarm::LOCK,
    ]);
    assert_eq!(serde_json::from_str::<Lock>(&stored).unwrap(), lock);
    engine.docker(&["config", "rm", swarm::LOCK]);
    let old = directory.path().join("lock.json");
    std::fs::write(&old, r#"{"host":"h1","boot_id":"1","availability":null}"#).unwrap();
    engine.docker(&["config", "create", swarm::LOCK, old.to_str().unwrap()]);
    assert_eq!(observe(&engine).lock.unwrap().1, lock);
}

#[test]
fn the_container_probe_needs_no_image_and_leaves_nothing() {
    if let Some(reason) = Engine::missing() {
        return hive_testkit::skip(reason);
    }
    let directory = tempfile::tempdir().unwrap();
    let agent = Agent::new(directory.path());
    let probe = || agent.run(&["probe", "container"]);
    assert!(probe().is_err());
    let engine = Engine::start(directory.path());
    probe().unwrap();
    assert_eq!(
        engine.docker(&["ps", "-aq"]) + &engine.docker(&["images", "-aq"]),
        ""
    );

    let broken = "mount --bind /usr/bin/false $(readlink -f $(command -v runc))";
    assert!(
        engine
            .namespace()
            .within(&["sh", "-c", broken])
            .status
            .success()
    );
    assert_eq!(
        probe().unwrap_err().to_string(),
        "Docker cannot start a container"
    );
}
