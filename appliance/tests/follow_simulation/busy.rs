//! Ordinary life: no host or link fails, but Docker pauses, the daemon restarts and containers exit.

use std::collections::BTreeMap;
use std::net::IpAddr;

use hive_appliance::virtual_ips::view::{Service, Stage};

use super::world::World;

/// How long a host may keep an address without a container, in milliseconds. It covers a restart of the daemon.
const WITHOUT_CONTAINER: u64 = 3_000;
/// How long it may keep one after Swarm has moved the service to another host.
const AFTER_REPLACEMENT: u64 = 12_000;

impl World {
    /// Runs for `length` milliseconds, or until an address is released needlessly or kept for too long.
    pub fn busy(&mut self, length: u64) {
        let end = self.now + length;
        let mut since = BTreeMap::new();
        while self.now < end && self.violation.is_none() {
            if self.random.chance(3) {
                self.pause_docker();
            }
            if self.random.chance(2) {
                self.restart_daemon();
            }
            if self.random.chance(1) {
                self.end_container();
            }
            let before = self.holders();
            self.tick();
            self.check_releases(&before);
            self.check_holders(&mut since);
        }
    }

    /// Pauses one host's Docker, or that of every host.
    pub fn pause_docker(&mut self) {
        let is_everywhere = self.random.chance(200);
        let chosen = self.random.within(0, self.hosts.len() as u64 - 1) as usize;
        let until = self.now + self.random.within(1_000, 40_000);
        self.say(|| format!("Docker pauses until {until} on {chosen} (all: {is_everywhere})"));
        for (id, host) in self.hosts.iter_mut().enumerate() {
            if is_everywhere || id == chosen {
                host.docker_paused_until = until;
            }
        }
    }

    fn restart_daemon(&mut self) {
        let id = self.random.within(0, self.hosts.len() as u64 - 1) as usize;
        // Restarts in quick succession would let the lease expire.
        if self.now > self.hosts[id].start_at + 10_000 {
            self.say(|| format!("daemon {id} restarts"));
            self.hosts[id].daemon = None;
            self.hosts[id].start_at = self.now + 500;
        }
    }

    fn end_container(&mut self) {
        let now = self.now;
        let containers = self.swarm.containers.values_mut();
        let mut running = Vec::from_iter(containers.filter(|(_, life)| life.includes(now)));
        if !running.is_empty() {
            let index = self.random.within(0, running.len() as u64 - 1) as usize;
            running[index].1.until = now;
        }
    }

    fn holders(&self) -> Vec<(IpAddr, usize)> {
        let hosts = self.hosts.iter().enumerate();
        let held = hosts.flat_map(|(id, host)| host.addresses.iter().map(move |ip| (*ip, id)));
        held.collect()
    }

    fn service(&self, ip: IpAddr) -> &Service {
        let mut services = self.swarm.truth.services.iter();
        let has_address = |service: &&Service| service.labels["HIVE_VIP"] == ip.to_string();
        services.find(has_address).unwrap()
    }

    /// The hosts on which a container of the address's service has been running since `since`.
    fn serving(&self, ip: IpAddr, since: u64) -> Vec<usize> {
        let tasks = self.service(ip).tasks.iter();
        let containers = tasks.filter_map(|task| self.swarm.containers.get(&task.id));
        let running =
            containers.filter(|(_, life)| life.includes(since) && life.includes(self.now));
        running.map(|(host, _)| *host).collect()
    }

    /// Whether a host other than `holder` has run a container of the address's service since `since`.
    fn was_served_elsewhere(&self, ip: IpAddr, holder: usize, since: u64) -> bool {
        let tasks = self.service(ip).tasks.iter();
        let mut containers = tasks.filter_map(|task| self.swarm.containers.get(&task.id));
        containers
            .any(|(host, life)| *host != holder && life.from <= self.now && life.until > since)
    }

    fn check_releases(&mut self, before: &[(IpAddr, usize)]) {
        let (now, after) = (self.now, self.holders());
        for &(ip, holder) in before.iter().filter(|held| !after.contains(held)) {
            let was_listed = |task: &String| self.hosts[holder].has_listed(task);
            let is_known = self.service(ip).tasks.iter().any(|task| {
                was_listed(&task.id) && self.swarm.containers[&task.id].1.includes(now)
            });
            if is_known
                && self.serving(ip, now - WITHOUT_CONTAINER).contains(&holder)
                && !self.was_served_elsewhere(ip, holder, now - AFTER_REPLACEMENT)
            {
                self.violation = Some(format!(
                    "at {now}: host {holder} released {ip}, which only it can serve"
                ));
            }
        }
    }

    /// `since` has the time from which each holder has been without a container, or has been replaced.
    fn check_holders(&mut self, since: &mut BTreeMap<(IpAddr, usize, &'static str), u64>) {
        let mut current = BTreeMap::new();
        for (ip, holder) in self.holders() {
            let node = format!("n{holder}");
            let wanted = Vec::from_iter(self.service(ip).tasks.iter().filter(|task| task.wanted));
            let is_replaced = wanted.iter().all(|task| task.node.as_ref() != Some(&node))
                && wanted.iter().any(|task| task.stage == Stage::Running)
                && self.swarm.leader.is_some();
            let (reason, limit) = match self.serving(ip, self.now).contains(&holder) {
                false => ("without a container", WITHOUT_CONTAINER),
                true if is_replaced => ("although another host serves it", AFTER_REPLACEMENT),
                true => continue,
            };
            let start = *since.get(&(ip, holder, reason)).unwrap_or(&self.now);
            current.insert((ip, holder, reason), start);
            if self.now > start + limit {
                self.violation = Some(format!(
                    "at {}: host {holder} keeps {ip} {reason}",
                    self.now
                ));
            }
        }
        *since = current;
    }
}
