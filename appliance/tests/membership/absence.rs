//! A node returns from a partition during which the swarm rotated its gossip key twice, or runs without its
//! network agent.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use hive_inventory::seed::Member;
use hive_testkit::engine_with_key_rotation;
use hive_testkit::host::write;
use rustix::process::Signal;

use super::overlay::Overlay;

const AWAY: usize = 2;
const RESTART: &str = "restarting dockerd";

fn is_held_back(stage: &Overlay) -> bool {
    let status = stage.machines[AWAY].status();
    status.is_some_and(|it| it.waiting_for.concat().contains("overlay networks"))
}

/// Returns with the node still partitioned, and 13 hours later on the clock of its `hived`.
fn miss_two_rotations(member: Member) -> Option<Overlay> {
    let library = format!(
        "/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1",
        std::env::consts::ARCH
    );
    if !Path::new(&library).exists() {
        hive_testkit::skip("libfaketime is not installed");
        return None;
    }
    let mut stage = Overlay::new(member)?;
    let (fast, clock) = (stage.path("fast"), stage.path("clock"));
    engine_with_key_rotation(&fast, Duration::from_secs(20));
    for machine in &mut stage.machines[..AWAY] {
        machine.engine = fast.display().to_string();
    }
    write(&clock, "+0");
    let hived = format!(
        "#!/bin/sh\nLD_PRELOAD={library} FAKETIME_TIMESTAMP_FILE={} FAKETIME_CACHE_DURATION=1 \
         FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 exec {} \"$@\"\n",
        clock.display(),
        env!("CARGO_BIN_EXE_hived")
    );
    write(&stage.path("shifted/hived"), &hived);
    stage.machines[AWAY].daemons = stage.path("shifted");
    stage.start();

    stage.machines[AWAY].plug(&stage.switch, false);
    stage.wait("the partition", || stage.reached(0) == 2);
    // A rotation is the only change of the cluster object.
    let version = || {
        let query = |index| stage.docker(index, "info --format={{.Swarm.Cluster.Version.Index}}");
        (0..AWAY)
            .filter_map(|index| query(index).parse::<u64>().ok())
            .max()
    };
    for _ in 0..2 {
        let before = hive_testkit::wait("a leader", || version().filter(|index| *index > 0));
        stage.wait("a rotation", || version() > Some(before));
    }
    // The next rotation would repair the node, so it must be 12 hours away again.
    std::fs::remove_dir_all(fast).unwrap();
    for machine in &stage.machines[..AWAY] {
        machine.signal_dockerd(Signal::TERM);
    }
    stage.wait("the others to stop", || stage.reached(0) == 0);
    stage.wait("the others", || stage.reached(0) == 2);
    write(&clock, "+13h");
    stage.wait("the long absence", || is_held_back(&stage));
    Some(stage)
}

fn reconnect_and_expect_one_restart(stage: &Overlay) {
    let pids = || [0, 1, AWAY].map(|index| stage.read(index, "run/docker.pid"));
    let (before, was_withheld) = (pids(), Cell::new(false));
    stage.machines[AWAY].plug(&stage.switch, true);
    stage.wait("the restart", || {
        assert!(is_held_back(stage), "ready with broken overlay networks");
        was_withheld.set(stage.path("e3/run/hive/overlays-isolated").exists());
        stage.read(AWAY, "hived.log").contains(RESTART) && was_withheld.get()
    });
    stage.wait_until_connected();
    stage.wait("readiness", || !is_held_back(stage));
    assert!(!stage.path("e3/run/hive/overlays-isolated").exists());
    assert_eq!(stage.read(AWAY, "hived.log").matches(RESTART).count(), 1);
    assert_eq!(pids()[..AWAY], before[..AWAY]);
}

#[test]
#[ignore = "suite absence"]
fn a_manager_restarts_docker_as_it_returns_but_not_after_a_short_partition() {
    let Some(stage) = miss_two_rotations(Member::Manager) else {
        return;
    };
    reconnect_and_expect_one_restart(&stage);

    let pid = stage.read(AWAY, "run/docker.pid");
    stage.machines[AWAY].plug(&stage.switch, false);
    stage.wait("the partition", || {
        !stage.is_member(AWAY) && stage.reached(0) == 2
    });
    stage.machines[AWAY].plug(&stage.switch, true);
    stage.wait_until_connected();
    assert_eq!(stage.read(AWAY, "run/docker.pid"), pid);
}

#[test]
#[ignore = "suite absence"]
fn a_worker_is_held_back_until_its_docker_has_restarted() {
    let Some(stage) = miss_two_rotations(Member::Worker) else {
        return;
    };
    reconnect_and_expect_one_restart(&stage);
    // The fault is real: Docker did not recover in the time that it was given.
    assert!(
        stage
            .read(AWAY, "dockerd.log")
            .contains("No installed keys could decrypt")
    );
}

/// dockerd normally loses its agent in a race. Here it finds the gossip port in use when it starts.
fn lose_network_agent_and_expect_one_restart(member: Member) {
    let Some(mut stage) = Overlay::new(member) else {
        return;
    };
    stage.start();
    let pids = || [0, 1].map(|index| stage.read(index, "run/docker.pid"));
    let before = pids();
    let port = stage.machines[AWAY].listener(7946).unwrap();
    stage.machines[AWAY].signal_dockerd(Signal::TERM);
    // dockerd makes its last attempt within seconds, and Swarm replaces a failed task after five.
    stage.wait("three failed tasks", || {
        let log = stage.read(AWAY, "dockerd.log");
        log.split_once("address already in use")
            .is_some_and(|(_, later)| later.matches("fatal task error").count() >= 3)
    });
    drop(port);
    stage.wait("the node to be held back", || is_held_back(&stage));
    stage.wait_until_connected();
    stage.wait("readiness", || !is_held_back(&stage));
    assert_eq!(stage.read(AWAY, "hived.log").matches(RESTART).count(), 1);
    assert_eq!(pids(), before);
}

#[test]
#[ignore = "suite absence"]
fn a_manager_without_a_network_agent_restarts_docker() {
    lose_network_agent_and_expect_one_restart(Member::Manager);
}

#[test]
#[ignore = "suite absence"]
fn a_worker_without_a_network_agent_restarts_docker() {
    lose_network_agent_and_expect_one_restart(Member::Worker);
}
