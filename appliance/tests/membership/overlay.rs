//! Three machines with a task each on one overlay network.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use hive_inventory::node::SwarmRole;
use hive_inventory::seed::{Member, Seed};
use hive_testkit::host::stdout;
use tempfile::TempDir;

use super::engines::{Machine, Switch, image, missing, runtime, wait};
use super::sample::Authority;
use super::{address, seed, swarm};

pub struct Overlay {
    pub machines: [Machine; 3],
    seeds: [Seed; 3],
    pub switch: Switch,
    directory: TempDir,
}

impl Overlay {
    /// Machines that are off. With a worker as the third, only one of the others becomes a manager.
    pub fn new(third: Member) -> Option<Self> {
        if let Some(reason) = missing().or(image::busybox()
            .is_none()
            .then(|| "no static busybox".into()))
        {
            hive_testkit::skip(reason);
            return None;
        }
        let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new("engines CA"));
        let machine =
            |number| Machine::new(directory.path(), &format!("e{number}"), address(number));
        let seeds = [1, 2, 3].map(|number| {
            let mut seed = seed(&authority, number, &[1, 2, 3]);
            seed.peers[2].member = Some(third);
            seed
        });
        Some(Self {
            machines: [1, 2, 3].map(machine),
            seeds,
            switch: Switch::new(),
            directory,
        })
    }

    pub fn start(&mut self) {
        (0..3).for_each(|index| self.power_on(index));
        self.wait("the swarm", || (0..3).all(|index| self.is_member(index)));
        for machine in &self.machines {
            runtime().block_on(image::import(&machine.docker(), &[]));
        }
        self.manage("network create --driver overlay net");
        self.service("idle", "--mode=global", "exec busybox sleep 1d");
        self.wait_until_connected();
    }

    pub fn power_on(&mut self, index: usize) {
        self.machines[index].on(&self.switch, &self.seeds[index]);
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// A file of a machine; empty if it does not exist.
    pub fn read(&self, index: usize, name: &str) -> String {
        fs::read_to_string(self.path(&format!("e{}/{name}", index + 1))).unwrap_or_default()
    }

    pub fn is_member(&self, index: usize) -> bool {
        swarm(&self.machines[index])
            .is_some_and(|it| it.role == SwarmRole::Worker || it.quorum == Some(true))
    }

    fn output(&self, index: usize, words: &str, more: &[&str]) -> Output {
        let socket = self.path(&format!("e{}/run/docker.sock", index + 1));
        let mut docker = Command::new("docker");
        docker.arg(format!("--host=unix://{}", socket.display()));
        docker.args(words.split(' ')).args(more).output().unwrap()
    }

    /// What the Docker CLI prints on a machine, whether or not it succeeds.
    pub fn docker(&self, index: usize, words: &str) -> String {
        String::from_utf8_lossy(&self.output(index, words, &[]).stdout)
            .trim()
            .to_owned()
    }

    /// Runs the Docker CLI on a manager, once one has quorum.
    pub fn manage(&self, words: &str) -> String {
        hive_testkit::wait(words, || {
            let mut outputs = (0..3).map(|index| self.output(index, words, &[]));
            outputs.find(|it| it.status.success()).map(stdout)
        })
    }

    /// Namespaces lack IPVS, so a service's name resolves to its tasks.
    pub fn service(&self, name: &str, options: &str, script: &str) {
        let create = format!(
            "service create --detach --no-resolve-image --name={name} --network=net --endpoint-mode=dnsrr \
             --stop-grace-period=1s {options} tiny busybox sh -c"
        );
        let mut outputs = (0..3).map(|index| self.output(index, &create, &[script]));
        assert!(outputs.any(|it| it.status.success()), "{create}");
    }

    /// How many tasks of `idle` a machine's own task finds, and reaches.
    pub fn reached(&self, index: usize) -> usize {
        let container = self.docker(index, "ps --quiet --latest --filter=name=^idle");
        let exec =
            |command: &str| self.docker(index, &format!("exec {container} busybox {command}"));
        let found = exec("nslookup -type=a tasks.idle.");
        let addresses = found
            .lines()
            .filter_map(|line| line.strip_prefix("Address: 10."));
        addresses
            .filter(|rest| exec(&format!("ping -c1 -W1 10.{rest}")).contains(" 0% packet loss"))
            .count()
    }

    pub fn wait_until_connected(&self) {
        self.wait("the overlay network", || {
            (0..3).all(|index| self.reached(index) == 3)
        });
    }

    pub fn wait(&self, what: &str, condition: impl Fn() -> bool) {
        wait(what, &self.machines.each_ref(), condition);
    }
}
