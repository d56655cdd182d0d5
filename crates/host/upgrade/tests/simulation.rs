//! Two operators roll out to a simulated stage. Their actions arrive late, twice or never.
//!
//! Hosts fail and replicas fall behind only while no reboot is in flight, since no check can foresee
//! a failure. `HIVE_SEEDS` sets the number of runs, and `HIVE_SEED` replays one.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;

use fastrand::Rng;
use hive_inventory::node::NodeStatus;
use hive_inventory::volumes::{VolumePeerReport, VolumeReport};
use hive_upgrade::protocol::{HostState, NextImage, Trial};
use hive_upgrade::rollout::{Goal, Observation, Step, Target, downtime, next, rollback_images};
use hive_upgrade::services::Replicas;
use hive_upgrade::swarm::{Availability, Change, Node, Record, Swarm};
use serde_json::{from_value, json};

/// What is hidden from the operators, to prove that the simulation notices.
#[derive(Clone, Copy, PartialEq)]
enum Blind {
    No,
    ToReplicas,
    ToOutages,
    ToPendingTasks,
}

/// What the image `new` breaks without failing its trial.
#[derive(Clone, Copy, PartialEq)]
enum Breaks {
    Nothing,
    /// The tasks of a global service.
    Services,
    Volumes,
}

struct Host {
    state: HostState,
    is_on: bool,
    trial: Option<Trial>,
    rejects_image: bool,
    reboots: u32,
}

struct World {
    rng: Rng,
    hosts: Vec<Host>,
    swarm: Swarm,
    locks: u32,
    /// For each volume, whether the replica on a host is current.
    volumes: Vec<BTreeMap<usize, bool>>,
    templates: (NodeStatus, VolumeReport),
    breaks: Breaks,
    /// Whether hosts restart a second time, to leave a harmful image.
    is_repairing: bool,
}

fn require(condition: bool, violation: &'static str) -> Result<(), &'static str> {
    condition.then_some(()).ok_or(violation)
}

impl World {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let count = rng.usize(1..=6);
        let eligible = if rng.bool() {
            count
        } else {
            rng.usize(1..=count)
        };
        let (mut hosts, mut swarm) = (Vec::new(), Swarm::default());
        for index in 0..count {
            let mut state = HostState {
                image: "old".into(),
                is_member: true,
                may_manage: index < eligible,
                ..HostState::default()
            };
            state.selection.accepted = Some("old".into());
            hosts.push(Host {
                state,
                is_on: true,
                trial: None,
                rejects_image: rng.u8(..12) == 0,
                reboots: 0,
            });
            let availability = match rng.u8(..8) {
                0 if index >= eligible => Availability::DRAIN,
                1 => Availability::PAUSE,
                _ => Availability::ACTIVE,
            };
            swarm.nodes.push(Node {
                id: index.to_string(),
                version: 0,
                host: index.to_string(),
                availability,
                is_up: true,
                is_manager: index < (eligible - 1) | 1,
                is_leader: index == 0,
                is_changing_role: false,
                running_tasks: 2,
                starting_tasks: 0,
            });
        }
        let volumes = (0..rng.usize(..3)).map(|_| {
            let first = rng.usize(..count);
            (0..rng.usize(2..=3))
                .map(|offset| ((first + offset) % count, true))
                .collect()
        });
        let status = json!({
            "version": 2, "host": "", "ready": true, "waiting_for": [], "root_verified": true,
            "swarm": {"role": "worker"}, "volumes": {"version": 1, "volumes": {}},
        });
        let volume = json!({
            "turn": 1, "birthmark": "", "size": 1, "minor": 1, "file_system": "xfs", "part": "copy", "settled": true,
            "resource": {"primary": false, "disk": "UpToDate", "suspended": false, "quorum": true, "peers": {}},
        });
        let templates = (from_value(status).unwrap(), from_value(volume).unwrap());
        Self {
            volumes: volumes.collect(),
            rng,
            hosts,
            swarm,
            locks: 0,
            templates,
            breaks: Breaks::Nothing,
            is_repairing: false,
        }
    }

    fn availability(&self) -> Vec<Availability> {
        self.swarm
            .nodes
            .iter()
            .map(|node| node.availability)
            .collect()
    }

    fn takes_tasks(&self, index: usize) -> bool {
        let node = &self.swarm.nodes[index];
        node.is_up && node.availability == Availability::ACTIVE
    }

    fn is_harmed(&self, index: usize) -> bool {
        self.hosts[index].state.image == "new"
            && match self.breaks {
                Breaks::Nothing => false,
                Breaks::Services => self.takes_tasks(index),
                Breaks::Volumes => self
                    .volumes
                    .iter()
                    .any(|volume| volume.contains_key(&index)),
            }
    }

    fn has_detached_volumes(&self, index: usize) -> bool {
        self.breaks == Breaks::Volumes && self.is_harmed(index)
    }

    /// Whether a host with a replica takes tasks.
    fn is_placeable(&self, volume: &BTreeMap<usize, bool>) -> bool {
        volume.keys().any(|index| self.takes_tasks(*index))
    }

    /// Whether a volume's service is down only because the rollout has drained a host that it has not yet rebooted.
    fn drain_stops_a_service(&self) -> bool {
        self.swarm.lock.as_ref().is_some_and(|(_, lock)| {
            let index: usize = lock.host.parse().unwrap();
            let mut volumes = self.volumes.iter();
            lock.availability == Some(Availability::ACTIVE)
                && self.swarm.nodes[index].availability == Availability::DRAIN
                && self.hosts[index].state.boot_id == lock.boot_id
                && volumes.any(|volume| volume.contains_key(&index) && !self.is_placeable(volume))
        })
    }

    /// A global service, and one for each volume.
    fn swarm_with_services(&self, blind: Blind) -> Swarm {
        let tasks = || (0..self.hosts.len()).filter(|index| self.takes_tasks(*index));
        let fails = |index: usize| self.breaks == Breaks::Services && self.is_harmed(index);
        let global = Replicas {
            desired: tasks().count(),
            running: tasks().filter(|index| !fails(*index)).count(),
            ..Replicas::default()
        };
        let mut services = BTreeMap::from([("global".into(), global)]);
        for (name, volume) in self.volumes.iter().enumerate() {
            let runs = self.is_placeable(volume);
            let replicas = Replicas {
                desired: 1,
                running: runs.into(),
                unplaceable: (!runs && blind != Blind::ToPendingTasks).into(),
                error: None,
            };
            services.insert(name.to_string(), replicas);
        }
        Swarm {
            services: Some(services),
            ..self.swarm.clone()
        }
    }

    fn works(&self, index: usize) -> bool {
        let host = &self.hosts[index];
        host.is_on && !(host.rejects_image && host.state.image == "new")
    }

    fn managers(&self) -> Vec<usize> {
        (0..self.hosts.len())
            .filter(|index| self.swarm.nodes[*index].is_manager)
            .collect()
    }

    fn has_quorum(&self, without: Option<usize>) -> bool {
        let managers = self.managers();
        2 * managers
            .iter()
            .filter(|index| self.works(**index) && Some(**index) != without)
            .count()
            > managers.len()
    }

    fn keeps_replicas(&self, without: usize) -> bool {
        let has_other = |volume: &BTreeMap<usize, bool>| {
            volume
                .iter()
                .any(|(host, current)| *current && *host != without)
        };
        self.volumes
            .iter()
            .all(|volume| volume.len() == 1 || has_other(volume))
    }

    fn power_off(&mut self, index: usize) {
        self.hosts[index].is_on = false;
        for volume in self.volumes.iter_mut().filter(|volume| volume.len() > 1) {
            volume.entry(index).and_modify(|current| *current = false);
        }
    }

    fn observe(&self, blind: Blind) -> Observation {
        let state = |index: usize| {
            let mut status = self.templates.0.clone();
            status.ready = self.works(index) || blind == Blind::ToOutages;
            for (name, volume) in self
                .volumes
                .iter()
                .enumerate()
                .filter(|(_, volume)| volume.contains_key(&index))
            {
                // A replica that is behind calls itself up to date until it reconnects.
                let mut report = self.templates.1.clone();
                for (other, current) in volume.iter().filter(|(other, _)| **other != index) {
                    let is_connected = (*current && volume[&index]) || blind == Blind::ToReplicas;
                    let (connection, disk) = if is_connected {
                        ("Connected", "UpToDate")
                    } else {
                        ("Trying", "DUnknown")
                    };
                    let peer = VolumePeerReport {
                        connection: connection.into(),
                        primary: false,
                        disk: disk.into(),
                        out_of_sync: 0,
                    };
                    report
                        .resource
                        .as_mut()
                        .unwrap()
                        .peers
                        .insert(other.to_string(), peer);
                }
                report
                    .resource
                    .take_if(|_| self.has_detached_volumes(index));
                status
                    .volumes
                    .as_mut()
                    .unwrap()
                    .volumes
                    .insert(name.to_string(), report);
            }
            let state = HostState {
                status: Some(status),
                ..self.hosts[index].state.clone()
            };
            (self.hosts[index].is_on || blind == Blind::ToOutages)
                .then_some(state)
                .ok_or_else(String::new)
        };
        Observation {
            swarm: self
                .has_quorum(None)
                .then(|| self.swarm_with_services(blind)),
            hosts: (0..self.hosts.len())
                .map(|index| (index.to_string(), state(index)))
                .collect(),
        }
    }

    /// One thing that a host or the swarm does by itself.
    fn tick(&mut self) {
        let index = self.rng.usize(..self.hosts.len());
        let (works, has_quorum) = (self.works(index), self.has_quorum(None));
        let resyncs = works && !self.has_detached_volumes(index);
        let (host, node) = (&mut self.hosts[index], &mut self.swarm.nodes[index]);
        match self.rng.u8(..5) {
            0 if !works => {
                let state = &mut host.state;
                if !state.is_accepted() {
                    state.failure = host.trial.take();
                }
                let trial = host.trial.as_ref().map(|trial| trial.image.version.clone());
                state.image = trial.or(state.selection.accepted.clone()).unwrap();
                state.boot_id.push('x');
                host.is_on = true;
            }
            1 if resyncs => self
                .volumes
                .iter_mut()
                .filter_map(|volume| volume.get_mut(&index))
                .for_each(|current| *current = true),
            2 if node.is_up != works => (node.is_up, node.version) = (works, node.version + 1),
            3 if node.availability == Availability::DRAIN => node.running_tasks = 0,
            4 if has_quorum && works => self.move_manager_role(index),
            _ => {}
        }
    }

    /// As the membership protocol does, replaces a drained manager by way of an even count.
    fn move_manager_role(&mut self, candidate: usize) {
        let managers = self.managers();
        let is_drained = |index: usize| self.swarm.nodes[index].availability == Availability::DRAIN;
        let leaving = *managers
            .iter()
            .max_by_key(|index| (!self.works(**index), is_drained(**index)))
            .unwrap();
        if managers.len().is_multiple_of(2) {
            self.swarm.nodes[leaving].is_manager = false;
        } else if is_drained(leaving)
            && !is_drained(candidate)
            && self.hosts[candidate].state.may_manage
            && self.swarm.nodes[candidate].is_up
        {
            self.swarm.nodes[candidate].is_manager = true;
        }
    }

    fn apply(&mut self, step: Step, goal: &Goal) -> Result<(), &'static str> {
        match step {
            Step::Change(_) if !self.has_quorum(None) => {}
            Step::Change(Change::Lock(lock)) => {
                self.locks += 1;
                self.swarm
                    .lock
                    .get_or_insert((self.locks.to_string(), lock));
            }
            Step::Change(Change::Unlock(id)) => {
                drop(self.swarm.lock.take_if(|(held, _)| *held == id))
            }
            Step::Change(Change::Availability(seen, availability)) => {
                let node = &mut self.swarm.nodes[seen.id.parse::<usize>().unwrap()];
                if node.version == seen.version {
                    (node.availability, node.version) = (availability, node.version + 1);
                }
            }
            Step::Accept(name, version) => {
                let index: usize = name.parse().unwrap();
                if self.works(index) && self.hosts[index].state.image == version {
                    let selection = &mut self.hosts[index].state.selection;
                    let before = selection.accepted.replace(version.clone());
                    if before != Some(version) {
                        selection.previous = before;
                    }
                }
            }
            Step::Reboot(lock, image) => {
                let index: usize = lock.host.parse().unwrap();
                if !self.hosts[index].is_on || self.hosts[index].state.boot_id != lock.boot_id {
                    return Ok(());
                }
                let confirmed =
                    |text: &str| goal.confirmed.iter().any(|effect| effect.contains(text));
                require(
                    self.has_quorum(Some(index))
                        || (self.managers() == [index] && confirmed("only manager")),
                    "quorum lost",
                )?;
                require(self.keeps_replicas(index), "last current replica lost")?;
                require(
                    self.swarm.lock.as_ref().is_some_and(|(_, held)| {
                        *held == lock || self.is_repairing && held.host == lock.host
                    }),
                    "reboot without the lock",
                )?;
                require(
                    self.hosts.iter().all(|host| host.state.failure.is_none()),
                    "continued after a failure",
                )?;
                let node = &self.swarm.nodes[index];
                require(
                    node.running_tasks == 0 || !node.is_up || confirmed("no other node"),
                    "not drained",
                )?;
                if image.is_some() && !self.is_repairing {
                    let is_last = |other: usize| other == index || self.hosts[other].reboots > 0;
                    require(
                        !node.is_leader
                            || goal
                                .targets
                                .keys()
                                .all(|name| is_last(name.parse().unwrap())),
                        "leader not last",
                    )?;
                }
                self.hosts[index].trial = image.map(|image| Trial {
                    image,
                    boot_id: lock.boot_id,
                    must_rejoin: true,
                    reason: None,
                });
                self.hosts[index].reboots += 1;
                self.power_off(index);
            }
            Step::Wait(_) | Step::Blocked(_) | Step::Failed(_) | Step::Done => {}
        }
        Ok(())
    }
}

fn simulate(seed: u64, blind: Blind) -> Result<(), &'static str> {
    let mut world = World::new(seed);
    let (initial, seen) = (world.availability(), world.observe(blind));
    let image = (world.rng.u8(..4) > 0).then(|| NextImage {
        version: "new".into(),
        timeout: 600,
        is_rollback: false,
    });
    let mut goal = Goal::default();
    for name in seen.hosts.keys().filter(|_| world.rng.u8(..5) > 0) {
        goal.targets.insert(
            name.clone(),
            Target {
                boot_id: String::new(),
                image: image.clone(),
            },
        );
        goal.confirmed.extend(downtime(&seen, &world.swarm, name));
    }
    let mut in_flight: [Option<Step>; 2] = [None, None];
    let mut outages = 4;
    for _ in 0..5000 {
        world.tick();
        let victim = world.rng.usize(..world.hosts.len());
        let is_survivable = world.has_quorum(Some(victim))
            && world.keeps_replicas(victim)
            && world.hosts[victim].state.is_accepted();
        if outages > 0
            && world.rng.u8(..20) == 0
            && is_survivable
            && !in_flight
                .iter()
                .any(|step| matches!(step, Some(Step::Reboot(..))))
        {
            outages -= 1;
            world.power_off(victim);
        }
        // The second operator is slow, so its actions are often stale.
        let operator = usize::from(world.rng.u8(..12) == 0);
        if let Some(step) = in_flight[operator].take() {
            match world.rng.u8(..8) {
                0 => continue,
                1 => in_flight[operator] = Some(step.clone()),
                _ => {}
            }
            world.apply(step, &goal)?;
            continue;
        }
        let step = next(&goal, &world.observe(blind));
        if matches!(step, Step::Blocked(_)) && !world.swarm.roles_are_changing() {
            require(!world.drain_stops_a_service(), "a drain stops a service")?;
        }
        if matches!(step, Step::Done | Step::Failed(_)) && in_flight == [None, None] {
            let is_reached = |(name, target): (&String, &Target)| {
                target.is_reached(&world.hosts[name.parse::<usize>().unwrap()].state)
            };
            require(
                goal.targets.iter().all(is_reached) == (step == Step::Done),
                "wrong result",
            )?;
            require(
                world.hosts.iter().all(|host| host.reboots <= 1),
                "rebooted twice",
            )?;
            return require(world.availability() == initial, "availability not restored");
        }
        in_flight[operator] = Some(step);
    }
    Err("no progress")
}

fn seeds(default: u64) -> std::ops::Range<u64> {
    let number = |name| Some(std::env::var(name).ok()?.parse::<u64>().unwrap());
    number("HIVE_SEED").map_or(0..number("HIVE_SEEDS").unwrap_or(default), |seed| {
        seed..seed + 1
    })
}

#[test]
fn a_rollout_keeps_quorum_and_a_current_replica() {
    for seed in seeds(300) {
        assert_eq!(simulate(seed, Blind::No), Ok(()), "HIVE_SEED={seed}");
    }
}

#[test]
fn the_simulation_detects_missing_checks() {
    for (blind, violation) in [
        (Blind::ToReplicas, "last current replica lost"),
        (Blind::ToOutages, "quorum lost"),
        (Blind::ToPendingTasks, "a drain stops a service"),
    ] {
        assert!(
            (0..500).any(|seed| simulate(seed, blind) == Err(violation)),
            "{violation}"
        );
    }
}

/// Steps one operator's rollout until it is done or makes no more progress.
fn run_alone(
    world: &mut World,
    images: BTreeMap<String, NextImage>,
    watches: bool,
) -> Result<bool, &'static str> {
    let seen = world.observe(Blind::No);
    let mut goal = Goal::default();
    for (name, image) in images {
        let boot_id = seen.host(&name).unwrap().boot_id.clone();
        let image = Some(image);
        goal.targets.insert(name, Target { boot_id, image });
    }
    goal.confirmed.extend(
        seen.hosts
            .keys()
            .flat_map(|name| downtime(&seen, &world.swarm, name)),
    );
    if watches {
        goal.watch(seen.swarm.as_ref().unwrap(), &[]);
    }
    for _ in 0..600 * world.hosts.len() {
        world.tick();
        let seen = world.observe(Blind::No);
        let step = next(&goal, &seen);
        match step {
            Step::Done => return Ok(true),
            Step::Change(Change::Lock(_)) => world.swarm.record = goal.record(&seen),
            _ => {}
        }
        world.apply(step, &goal)?;
        if world.swarm.lock.is_none() {
            world.swarm.record = Record::default();
        }
        let harmed = (0..world.hosts.len()).filter(|index| world.is_harmed(*index));
        require(harmed.count() <= 1, "a second host was harmed")?;
    }
    Ok(false)
}

/// Rolls out an image that every host accepts although it breaks something, and then replaces it.
fn simulate_harm(seed: u64, watches: bool) -> Result<(), &'static str> {
    let mut world = World::new(seed);
    world
        .hosts
        .iter_mut()
        .for_each(|host| host.rejects_image = false);
    world.breaks = [Breaks::Services, Breaks::Volumes][world.rng.usize(..2)];
    let initial = world.availability();
    let names = Vec::from_iter(world.observe(Blind::No).hosts.into_keys());
    let image = |version: &str, is_rollback| NextImage {
        version: version.into(),
        timeout: 600,
        is_rollback,
    };
    let all = |version| {
        names
            .iter()
            .map(|name| (name.clone(), image(version, false)))
            .collect()
    };
    // The second attempt must not accept the damage as normal.
    for _ in 0..2 {
        let is_done = run_alone(&mut world, all("new"), watches)?;
        let is_harmed = (0..names.len()).any(|index| world.is_harmed(index));
        require(is_done != is_harmed, "wrong result")?;
    }
    world.is_repairing = true;
    let repair = match world.rng.bool() {
        true => all("corrected"),
        false => rollback_images(&world.observe(Blind::No), &names, false)
            .into_iter()
            .map(|(name, version)| (name, image(&version, true)))
            .collect(),
    };
    require(run_alone(&mut world, repair, true)?, "the repair is stuck")?;
    require(
        world.hosts.iter().all(|host| host.state.image != "new"),
        "not repaired",
    )?;
    require(world.availability() == initial, "availability not restored")
}

#[test]
fn a_harmful_image_stops_at_one_host_and_can_be_replaced() {
    for seed in seeds(60) {
        assert_eq!(simulate_harm(seed, true), Ok(()), "HIVE_SEED={seed}");
    }
    assert!((0..60).any(|seed| simulate_harm(seed, false) == Err("a second host was harmed")));
}
