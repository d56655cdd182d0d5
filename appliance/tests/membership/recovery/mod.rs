//! Recovery from quorum loss on a manager whose dockerd has kept running and loses its network agent.

use std::fs;
use std::path::PathBuf;

use hive_inventory::node::SwarmRole;
use hive_inventory::seed::Seed;
use rustix::process::Signal;
use tempfile::TempDir;

use super::engines::{Machine, Switch, missing, wait};
use super::sample::Authority;
use super::{address, seed, swarm, three_managers};

/// Hides dockerd's network agent, which otherwise goes missing only when dockerd loses a race.
/// The counter counts the local connection attempts.
const CLOSE_GOSSIP_PORT: &str = "add table ip test { chain input { type filter hook input priority 0; \
    iif lo tcp dport 7946 counter reject with tcp reset; }; }";

/// The last of three managers, with its gossip port closed.
struct Survivor {
    machine: Machine,
    seed: Seed,
    switch: Switch,
    directory: TempDir,
}

impl Survivor {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (switch, authority) = (Switch::new(), Authority::new("engines CA"));
        let [(machine, seed), (second, _), (third, _)] = [1, 2, 3].map(|number| {
            let name = format!("e{number}");
            let mut machine = Machine::new(directory.path(), &name, address(number));
            let seed = seed(&authority, number, &[1, 2, 3]);
            machine.on(&switch, &seed);
            (machine, seed)
        });
        let all = [&machine, &second, &third];
        wait("three managers", &all, || three_managers(&all));
        drop((second, third));
        wait("quorum loss", &[&machine], || {
            swarm(&machine).is_some_and(|swarm| swarm.role == SwarmRole::Lost)
        });
        machine.within(&["nft", CLOSE_GOSSIP_PORT]);
        Self {
            machine,
            seed,
            switch,
            directory,
        }
    }

    fn pid_file(&self) -> PathBuf {
        self.directory.path().join("e1/run/docker.pid")
    }

    fn pid(&self) -> Option<String> {
        fs::read_to_string(self.pid_file()).ok()
    }

    fn is_recovered(&self) -> bool {
        let known = swarm(&self.machine).and_then(|swarm| swarm.known);
        known.is_some_and(|known| known.epoch == 1)
    }

    /// Waits for `condition`, and fails if the recovery is recorded first.
    fn wait_unrecovered(&self, what: &str, condition: impl Fn() -> bool) {
        wait(what, &[&self.machine], || {
            assert!(!self.is_recovered(), "recovered without a network agent");
            condition()
        });
    }

    fn rejected_connections(&self) -> u32 {
        let rules = self.machine.within(&["nft", "list table ip test"]);
        let (_, counter) = rules.split_once("counter packets ").unwrap();
        counter.split(' ').next().unwrap().parse().unwrap()
    }

    /// Requests the recovery, and returns when `hived` has found the gossip port closed.
    fn start_recovery(&self) {
        let (succeeded, output) = self.machine.hived(&["recover"]);
        assert!(succeeded, "{output}");
        // The port also gets connections while Docker is still initializing the swarm.
        self.wait_unrecovered("quorum", || {
            swarm(&self.machine).is_some_and(|swarm| swarm.quorum == Some(true))
        });
        let before = self.rejected_connections();
        self.wait_unrecovered("repeated probes of the gossip port", || {
            self.rejected_connections() >= before + 3
        });
    }

    fn wait_for_restart(&self) {
        let before = self.pid();
        self.wait_unrecovered("a restart of dockerd", || self.pid() != before);
    }

    fn open_gossip_port(&self) {
        self.machine.within(&["nft", "delete table ip test"]);
    }

    fn assert_recovers(&self) {
        wait("the recovered swarm", &[&self.machine], || {
            self.is_recovered()
        });
        let listening = self.machine.within(&["ss", "-Hltn", "sport = :7946"]);
        assert_ne!(listening, "", "the gossip port is closed");
    }
}

#[test]
#[ignore = "suite recovery"]
fn dockerd_is_restarted_if_its_network_agent_does_not_return() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    let survivor = Survivor::new();
    survivor.start_recovery();
    survivor.wait_for_restart();
    survivor.open_gossip_port();
    survivor.assert_recovers();
}

#[test]
#[ignore = "suite recovery"]
fn dockerd_is_killed_if_it_does_not_exit() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    let survivor = Survivor::new();
    survivor.start_recovery();
    survivor.machine.signal_dockerd(Signal::STOP);
    // Here containerd is a child of dockerd and nothing reaps it, so the next dockerd would wait for a zombie.
    let containerd = "e1/run/docker/containerd/containerd.pid";
    fs::remove_file(survivor.directory.path().join(containerd)).unwrap();
    survivor.wait_for_restart();
    survivor.open_gossip_port();
    survivor.assert_recovers();
}

#[test]
#[ignore = "suite recovery"]
fn recovery_resumes_after_a_power_failure_during_the_restart() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    let mut survivor = Survivor::new();
    survivor.start_recovery();
    survivor.wait_for_restart();
    survivor.machine.off();
    survivor.machine.on(&survivor.switch, &survivor.seed);
    survivor.assert_recovers();
}

#[test]
#[ignore = "suite recovery"]
fn an_unusable_pid_file_asks_for_a_manual_restart() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    let survivor = Survivor::new();
    let pid = survivor.pid().unwrap();
    // In this namespace, process 1 is hived.
    fs::write(survivor.pid_file(), "1").unwrap();
    survivor.start_recovery();
    survivor.wait_unrecovered("the advice to restart Docker", || {
        let (_, status) = survivor.machine.hived(&["status"]);
        status.contains("it names no running dockerd; run `systemctl restart docker`")
    });

    // As `systemctl restart docker` does; the machine starts dockerd again.
    fs::write(survivor.pid_file(), &pid).unwrap();
    survivor.machine.signal_dockerd(Signal::TERM);
    survivor.wait_unrecovered("a restart of dockerd", || {
        survivor.pid().is_some_and(|current| current != pid)
    });
    survivor.open_gossip_port();
    survivor.assert_recovers();
}
