//! Promotions that fail or stall, and nodes that the operator removes.

mod exchange;

use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

use bollard::query_parameters::DeleteNodeOptions;
use hive_inventory::node::SwarmRole;
use rustix::process::Signal;
use tempfile::TempDir;

use super::engines::{Machine, Switch, missing, runtime, wait};
use super::sample::Authority;
use super::{address, having, seed, swarm, three_managers, two};

struct Stage {
    machines: [Machine; 3],
    switch: Switch,
    authority: Authority,
    directory: TempDir,
}

impl Stage {
    /// Starts the two workers, applies `fault` to each, and then starts the manager.
    fn new(fault: impl Fn(&Machine, &Path)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let machines =
            [1, 2, 3].map(|n| Machine::new(directory.path(), &format!("e{n}"), address(n)));
        let mut stage = Self {
            machines,
            switch: Switch::new(),
            authority: Authority::new("engines CA"),
            directory,
        };
        for index in [1, 2] {
            stage.start(index);
            let worker = &stage.machines[index];
            wait("dockerd", &[worker], || {
                worker
                    .status()
                    .is_some_and(|status| status.docker.is_some())
            });
            fault(&stage.machines[index], &stage.raft_directory(index));
        }
        stage.start(0);
        stage
    }

    /// Promotions fail, because the workers drop connections to port 2377.
    fn with_blocked_workers() -> Self {
        Self::new(|worker, _| {
            let rule = "add table ip test { chain input { type filter hook input priority 0; \
                iifname eth0 tcp dport 2377 drop; }; }";
            worker.within(&["nft", rule]);
            assert!(worker.within(&["nft", "list ruleset"]).contains("2377"));
        })
    }

    fn raft_directory(&self, index: usize) -> PathBuf {
        let relative = format!("e{}/var/lib/docker/swarm/raft", index + 1);
        self.directory.path().join(relative)
    }

    fn start(&mut self, index: usize) {
        let seed = seed(
            &self.authority,
            u8::try_from(index).unwrap() + 1,
            &[1, 2, 3],
        );
        self.machines[index].on(&self.switch, &seed);
    }

    fn all(&self) -> Vec<&Machine> {
        self.machines.iter().collect()
    }

    /// Waits until the manager of `e2` has failed to start, and returns its node ID.
    fn failed_promotion(&self) -> String {
        let e2 = &self.machines[1];
        wait("a failed promotion", &self.all(), || {
            let waiting = e2.status().map(|status| status.waiting_for.concat());
            waiting.is_some_and(|text| text.contains("reaches no manager"))
        });
        swarm(e2).unwrap().node.unwrap()
    }

    fn unblock(&self) {
        for machine in &self.machines {
            machine.within(&["nft", "flush ruleset"]);
        }
    }

    fn is_listed(&self, id: &str) -> bool {
        let nodes = runtime().block_on(self.machines[0].nodes());
        nodes.iter().any(|node| node.id.as_deref() == Some(id))
    }

    fn wait_for_three_managers(&self) {
        let all = self.all();
        wait("three managers and no other entry", &all, || {
            three_managers(&all) && runtime().block_on(all[0].nodes()).len() == 3
        });
    }
}

#[test]
#[ignore = "suite promotion"]
fn a_node_whose_port_is_blocked_stays_listed_and_is_promoted_once_it_opens() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    let stage = Stage::with_blocked_workers();
    let node = stage.failed_promotion();
    // Swarm marks it down after 15 s.
    for _ in 0..45 {
        assert!(stage.is_listed(&node), "{}", stage.machines[0].story());
        assert_ne!(swarm(&stage.machines[1]).unwrap().role, SwarmRole::Removed);
        sleep(Duration::from_secs(1));
    }
    stage.unblock();
    stage.wait_for_three_managers();
}

#[test]
#[ignore = "suite promotion"]
fn a_node_whose_port_stays_blocked_becomes_a_worker_again() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    let stage = Stage::with_blocked_workers();
    let node = stage.failed_promotion();
    wait("a new node in place of the old", &stage.all(), || {
        !stage.is_listed(&node)
            && stage.machines[1].status().is_some_and(|status| {
                let swarm = status.swarm.unwrap();
                swarm.role == SwarmRole::Worker
                    && swarm.node.is_some_and(|new| stage.is_listed(&new))
            })
    });
    stage.unblock();
    stage.wait_for_three_managers();
}

#[test]
#[ignore = "suite promotion"]
fn a_node_that_restarts_during_a_failed_promotion_becomes_a_manager() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    let mut stage = Stage::with_blocked_workers();
    stage.failed_promotion();
    stage.machines[1].off();
    // Its first start fails too, and Docker does not repeat that one.
    stage.machines[0].signal_dockerd(Signal::STOP);
    stage.start(1);
    stage.failed_promotion();
    stage.machines[0].signal_dockerd(Signal::CONT);
    stage.unblock();
    stage.wait_for_three_managers();
}

#[test]
#[ignore = "suite promotion"]
fn engines_that_are_paused_during_promotion_become_managers() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    let stage = Stage::with_blocked_workers();
    let e2 = &stage.machines[1];
    wait("the promoted node to listen", &stage.all(), || {
        !e2.within(&["ss", "-Hltn", "sport = :2377"]).is_empty()
    });
    let workers = &stage.machines[1..];
    workers.iter().for_each(|m| m.signal_dockerd(Signal::STOP));
    stage.unblock();
    sleep(Duration::from_secs(45));
    assert_eq!(runtime().block_on(stage.machines[0].nodes()).len(), 3);
    workers.iter().for_each(|m| m.signal_dockerd(Signal::CONT));
    stage.wait_for_three_managers();
}

#[test]
#[ignore = "suite promotion"]
fn a_node_that_fails_after_it_was_added_to_raft_does_not_cost_the_swarm() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    // The Raft log, which is created after the join, does not fit.
    let stage = Stage::new(|worker, raft| {
        std::fs::create_dir_all(raft).unwrap();
        worker.within(&[
            "mount",
            "-t",
            "tmpfs",
            "-o",
            "size=1m",
            "tmpfs",
            raft.to_str().unwrap(),
        ]);
        let mounts = worker.within(&["cat", "/proc/self/mounts"]);
        assert!(mounts.contains("swarm/raft tmpfs"), "{mounts}");
    });
    let e1 = &stage.machines[0];
    wait("quorum to be lost", &stage.all(), || {
        swarm(e1).is_some_and(|swarm| swarm.role == SwarmRole::Lost)
    });
    let known = swarm(e1).unwrap().known;
    for index in [1, 2] {
        let raft = stage.raft_directory(index);
        stage.machines[index].within(&["mount", "-o", "remount,size=512m", raft.to_str().unwrap()]);
    }
    stage.wait_for_three_managers();
    assert_eq!(swarm(e1).unwrap().known, known);
}

#[test]
#[ignore = "suite promotion"]
fn a_node_that_the_operator_removed_returns_only_with_rejoin() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    let (directory, switch) = (tempfile::tempdir().unwrap(), Switch::new());
    let machines = two(directory.path(), &switch, &Authority::new("engines CA"));
    let all: Vec<&Machine> = machines.iter().collect();
    let index = having(SwarmRole::Worker, &machines).unwrap();
    let (worker, manager) = (all[index], all[1 - index]);
    let node = swarm(worker).unwrap().node.unwrap();
    let (docker, force) = (manager.docker(), Some(DeleteNodeOptions { force: true }));
    runtime()
        .block_on(docker.delete_node(&node, force))
        .unwrap();
    let role = || swarm(worker).unwrap().role;
    wait("the removal to be reported", &all, || {
        role() == SwarmRole::Removed
    });
    sleep(Duration::from_secs(100));
    assert_eq!(role(), SwarmRole::Removed);
    let (succeeded, output) = worker.hived(&["rejoin"]);
    assert!(succeeded, "{output}");
    wait("a worker again", &all, || role() == SwarmRole::Worker);
}
