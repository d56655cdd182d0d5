//! Swarms with more hosts than managers: dead managers are exchanged, and managers are spread over zones.

use std::collections::BTreeSet;

use hive_inventory::seed::Member as Membership;
use hive_membership::HiveEntry;

use super::number;
use super::weather::Weather;
use super::world::World;

const MINUTE: u64 = 60_000;

/// A settled swarm. Docker calls fail only once `calm` is cleared.
fn settled(seed: u64, hosts: usize) -> World {
    let entry = |i| HiveEntry {
        name: format!("h{i}.site"),
        member: Membership::Manager,
        groups: BTreeSet::new(),
    };
    let weather = Weather {
        loss: 20,
        fail: 50,
        ..Weather::default()
    };
    let mut world = World::of_site(seed, (0..hosts).map(entry).collect(), weather);
    world.heal_and_settle();
    assert_eq!(world.violation, None, "seed {seed}");
    world
}

fn seeds(default: u64) -> std::ops::Range<u64> {
    0..number("HIVE_SEEDS").unwrap_or(default)
}

impl World {
    /// The hosts in Raft.
    fn managers(&self) -> BTreeSet<usize> {
        self.groups[0].members().map(|(_, e)| e.host).collect()
    }

    fn leader(&self) -> usize {
        let group = &self.groups[0];
        group.entries[group.leader.as_ref().expect("a leader")].host
    }

    /// Checks after each step of Raft that a majority of its members runs. Returns how often the members changed.
    fn pass(&mut self, minutes: u64) -> usize {
        let (mut changes, mut before) = (0, self.managers());
        for _ in 0..minutes * MINUTE / 500 {
            self.run(self.now + 500);
            assert_eq!(self.violation, None);
            let managers = self.managers();
            let running = managers.iter().filter(|host| self.hosts[**host].on);
            assert!(2 * running.count() > managers.len(), "{managers:?}");
            changes += managers.symmetric_difference(&before).count();
            before = managers;
        }
        changes
    }

    /// Three zones, each with consecutive hosts of the inventory.
    fn assign_zones(&mut self, size: usize) {
        let zone = |host: usize| (format!("h{host}"), format!("z{}", host / size));
        self.zones = (0..self.hosts.len()).map(zone).collect();
    }

    fn managers_by_zone(&self, size: usize) -> [usize; 3] {
        let mut counts = [0; 3];
        (self.managers().iter()).for_each(|host| counts[host / size] += 1);
        counts.sort_unstable();
        counts
    }
}

#[test]
fn a_dead_manager_is_exchanged_once_and_returns_as_a_worker() {
    for seed in seeds(12) {
        let mut world = settled(seed, [4, 6, 8][seed as usize % 3]);
        world.calm = seed / 6 % 2 == 0;
        let before = world.managers();
        let dead = match seed % 2 {
            0 => world.leader(),
            _ => *before.iter().find(|host| **host != world.leader()).unwrap(),
        };
        // Outages that are each shorter than the delay do not add up.
        for _ in 0..2 {
            world.power_off(dead);
            assert_eq!(world.pass(8), 0, "seed {seed}");
            world.power_on(dead);
            assert_eq!(world.pass(1), 0, "seed {seed}");
        }
        world.power_off(dead);
        // After a failed promotion the leader goes back to an odd number before it tries again.
        let changes = world.pass(13);
        assert!(changes == 2 || (changes > 2 && !world.calm), "seed {seed}");
        let after = world.managers();
        assert!(after.len() == before.len() && !after.contains(&dead));
        world.power_on(dead);
        assert_eq!(world.pass(2), 0, "seed {seed}");
        assert_eq!(world.missing(), None, "seed {seed}");
    }
}

#[test]
fn a_dead_manager_stays_without_a_running_worker() {
    for hosts in [3, 4] {
        let mut world = settled(0, hosts);
        let managers = world.managers();
        for host in (0..hosts).filter(|h| !managers.contains(h) || managers.last() == Some(h)) {
            world.power_off(host);
        }
        assert_eq!(world.pass(15), 0);
    }
}

#[test]
fn managers_spread_over_zones_and_survive_the_loss_of_one() {
    for seed in seeds(1) {
        let mut world = settled(seed, 12);
        world.calm = false;
        world.assign_zones(4);
        world.pass(33);
        assert_eq!(world.managers_by_zone(4), [2, 2, 3], "seed {seed}");
        let zone = world.leader() / 4;
        let lost = 4 * zone..4 * zone + 4;
        lost.clone().for_each(|host| world.power_off(host));
        world.pass(14);
        assert_eq!(world.managers_by_zone(4), [0, 3, 4], "seed {seed}");
        lost.for_each(|host| world.power_on(host));
        assert_eq!(world.pass(28), 0, "seed {seed}: the zone is not stable yet");
        assert_eq!(world.pass(7), 4, "seed {seed}");
        assert_eq!(world.managers_by_zone(4), [2, 2, 3], "seed {seed}");
    }
}
