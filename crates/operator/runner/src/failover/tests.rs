use std::fs;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::{Duration, Instant};

use bollard::models::NodeState::{self, DOWN, READY};
use bollard::models::TaskState::{self, PENDING, RUNNING, STARTING};

use super::probe::{self, Probe, Running};
use super::snapshot::{Service, Snapshot, Task};
use super::{Cut, Gap, Outage, Recovery};

/// Node `a` in the given state, and the service `db`.
fn swarm(a: NodeState, replicas: Option<usize>, tasks: &[(&str, TaskState)]) -> Snapshot {
    let task = |&(host, state): &(&str, TaskState)| Task {
        id: host.into(),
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

fn address() -> Probe {
    Probe::Address {
        name: [192, 0, 2, 1].into(),
    }
}

#[test]
fn a_stalled_probe_is_reported_although_no_task_moved() {
    let unaffected = |node| swarm(node, Some(1), &[("b", RUNNING)]);
    let mut outage = Outage::new("a", unaffected(READY));
    outage.probes = vec![Gap::new(address(), true)];
    outage.observe(15.0, unaffected(DOWN));
    outage.observe(30.0, unaffected(DOWN));
    outage.probes[0].succeed(1.0);
    outage.probes[0].advance(30.0);
    assert!(!outage.is_over());
    assert_eq!(
        outage.failure().unwrap(),
        "probes did not recover: address 192.0.2.1"
    );
    for seconds in [31.5, 32.0] {
        outage.probes[0].succeed(seconds);
    }
    assert!(outage.is_over());
    assert_eq!(outage.services["db"], Recovery::Unaffected);
    assert!(outage.text().ends_with("address 192.0.2.1  30.5 s\n"));
    assert_eq!(
        serde_json::to_string(&outage.probes[0]).unwrap(),
        r#"{"kind":"address","name":"192.0.2.1","longest_gap_seconds":30.5,"responding":true}"#
    );
}

#[test]
fn an_address_out_of_reach_is_not_measured() {
    let mut gap = Gap::new(address(), false);
    gap.advance(60.0);
    assert!(!gap.has_failed() && gap.text().starts_with("not measured"));
}

#[test]
fn the_leader_and_a_follower_are_cut_whoever_is_elected() {
    let hosts = ["a", "b", "c"];
    let cuts = |cuts: &[Cut], leaders: [&str; 3]| {
        let mut done = Vec::new();
        for (cut, leader) in cuts.iter().zip(leaders) {
            let mut swarm = swarm(READY, Some(1), &[("c", RUNNING)]);
            swarm.nodes = hosts.map(|host| (host.into(), READY)).into();
            swarm.leader = Some(leader.into());
            done.push(cut.choose(&swarm, &hosts, &done));
        }
        done.concat()
    };
    assert_eq!(cuts(&Cut::each_of(3), ["b", "a", "a"]), "bca");
    assert_eq!(cuts(&Cut::each_of(3), ["b", "c", "c"]), "bac");
    let named = ["follower", "leader", "a"].map(Cut::from);
    assert_eq!(cuts(&named, ["a", "a", "b"]), "caa");
}

/// Reads a site that has this probe.
fn read(name: &str, text: &str) -> anyhow::Result<Vec<Probe>> {
    let site = tempfile::tempdir().unwrap();
    let directory = site.path().join("tests/probes");
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join(name), text).unwrap();
    probe::scripts(site.path())
}

#[test]
fn unusable_probes_are_refused() {
    for (name, text, cause) in [
        ("a.py", "print(1)", "a.py is not a .sh file"),
        ("a.sh", "true\nfalse\r\n", "a.sh:2: a carriage return"),
        ("a.sh", "#!/bin/sh\n\n", "a.sh has no command"),
        ("a.sh", &"true\n".repeat(4000), "exceed 16 KiB"),
    ] {
        let error = read(name, text).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn only_a_script_that_succeeds_counts_and_its_output_does_not() {
    let scripts = ["echo 0; false; true", r#"[ "it's" = 'it'"'"s ]; echo 0"#];
    let probes = scripts.map(|text| read("a.sh", text).unwrap().remove(0));
    // The outer shell stands in for ssh: when it is killed, the program sees the end of its input.
    let program = probe::program(&probes, true, probe::Attempts::Overlapping).unwrap();
    let mut bash = Command::new("bash");
    bash.args(["-c", &format!("({program}) <&0 & wait")])
        .process_group(0);
    let (mut running, log) = (Running::new(), tempfile::NamedTempFile::new().unwrap());
    running.start(bash, log.path()).unwrap();
    let (start, mut numbers) = (Instant::now(), Vec::new());
    while numbers.len() < 2 && start.elapsed() < Duration::from_secs(60) {
        std::thread::sleep(Duration::from_millis(50));
        numbers.extend(running.successes().map(|(number, _)| number));
    }
    assert_eq!(numbers[..2], [1, 1]);
    let other_host = probe::program(&probes, false, probe::Attempts::Overlapping).unwrap();
    assert!(!other_host.contains("script 1"));
}

#[test]
fn sequential_attempts_report_failures_and_do_not_overlap() {
    use std::io::BufRead as _;
    use std::process::Stdio;

    // An overlapping attempt would find the lock. The second attempt fails.
    let text = "mkdir lock; sleep 1.2; rmdir lock; echo >>count; [ $(wc -l <count) != 2 ]";
    let probes = read("a.sh", text).unwrap();
    let program = probe::program(&probes, true, probe::Attempts::Sequential).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let mut bash = Command::new("bash");
    bash.args(["-c", &program]).current_dir(&directory);
    bash.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = bash.process_group(0).spawn().unwrap();
    let lines = std::io::BufReader::new(child.stdout.take().unwrap()).lines();
    let lines = Vec::from_iter(lines.take(3).map(Result::unwrap));
    // This closes its input, which ends it.
    child.wait().unwrap();
    assert_eq!(lines, ["0", "failed 0", "0"]);
}
