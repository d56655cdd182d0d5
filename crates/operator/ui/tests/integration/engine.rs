//! The watcher with a real Docker Engine in namespaces of its own.

#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use hive_testkit::Engine;
use hive_ui::snapshot::{Link, Phase, State};
use hive_ui::watch::Board;
use tokio::sync::watch::Receiver;
use tokio::time::{Duration, timeout};

/// Waits until the page would show this.
async fn until(states: &mut Receiver<State>, what: &str, so: impl FnMut(&State) -> bool) {
    let found = timeout(Duration::from_secs(120), states.wait_for(so))
        .await
        .is_ok();
    assert!(found, "never {what}: {:#?}", states.borrow());
}

fn titles(state: &State) -> Vec<String> {
    let problems = state
        .snapshot
        .iter()
        .flat_map(|snapshot| &snapshot.problems);
    problems
        .flat_map(|problem| problem.reasons.iter().chain([&problem.title]).cloned())
        .collect()
}

fn tells(state: &State, words: &str) -> bool {
    titles(state).iter().any(|title| title.contains(words))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_real_engines_swarm_is_followed_through_failures_until_it_is_gone() {
    if let Some(why) = Engine::missing() {
        return hive_testkit::skip(why);
    }
    let directory = tempfile::tempdir().unwrap();
    let engine = Engine::start(directory.path());
    let cli = |line: &str| engine.docker(&line.split(' ').collect::<Vec<_>>());
    let docker = engine.connect();
    let board = Arc::new(Board::default());
    let mut states = board.subscribe();
    tokio::spawn(hive_ui::watch(Arc::new(docker), board.clone()));
    until(&mut states, "outside of a swarm", |state| {
        matches!(&state.link, Link::Broken { title, .. } if title.contains("is in no swarm"))
    })
    .await;

    cli("swarm init --advertise-addr 127.0.0.1");
    until(&mut states, "live", |state| state.link == Link::Live).await;
    let snapshot = states.borrow().snapshot.clone().unwrap();
    assert_eq!((snapshot.hosts.len(), snapshot.swarm.managers), (1, 1));
    assert!(snapshot.hosts[0].leader && snapshot.hosts[0].engine.is_some());

    cli(
        "service create -d --name nowhere --constraint node.labels.gpu==true --env PASSWORD=S3CRET absent:1",
    );
    until(&mut states, "unplaceable", |state| {
        tells(state, "1 host does not meet node.labels.gpu==true")
    })
    .await;
    cli("service create -d --name lacking --restart-delay 1s absent:1");
    until(&mut states, "without image", |state| {
        tells(state, "lacking: 0 of 1 running") && tells(state, "does not have the image absent:1")
    })
    .await;
    let state = states.borrow().clone();
    assert!(!serde_json::to_string(&state).unwrap().contains("S3CRET"));
    let tasks = &state.snapshot.unwrap().tasks;
    assert!(
        tasks
            .iter()
            .any(|task| task.service == "nowhere" && task.phase == Phase::Waiting)
    );

    cli("service rm nowhere lacking");
    until(&mut states, "empty", |state| {
        state
            .snapshot
            .as_ref()
            .is_some_and(|snapshot| snapshot.services.is_empty() && snapshot.problems.is_empty())
    })
    .await;
    drop(engine);
    until(&mut states, "broken", |state| matches!(&state.link, Link::Broken { title, .. } if title.contains("No connection"))).await;
    // What was seen last is kept.
    assert_eq!(states.borrow().snapshot.as_ref().unwrap().hosts.len(), 1);
}
