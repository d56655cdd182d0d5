//! A volume that is created with one replica, and gets its second one when hosts are added.

use hive_storage::doctor::findings::Situation;
use hive_storage::{Operation, relocate, status};
use hive_volumes::plan::{self, Action, Request, There};
use hive_volumes::{Birth, replicas};

use crate::random::{hash, seeds, step};
use crate::world::{A, B, C, Fault, Host, NAMES, World};

impl World {
    /// One host, and the record of a new volume.
    fn unborn(fault: Option<Fault>) -> Self {
        let mut world = Self {
            fault,
            ..Self::default()
        };
        world.add_host();
        world.build_volumes(1).unwrap();
        world
    }

    /// One host, on which the service has written.
    fn single(fault: Option<Fault>) -> Self {
        let mut world = Self::unborn(fault);
        world.settle();
        assert_eq!(world.serve(), Some(A));
        world
    }

    fn add_host(&mut self) {
        self.hosts.push(Host {
            is_on: true,
            epoch: self.epoch,
            ..Host::default()
        });
        self.note(self.hosts.len() - 1, "is added");
        self.replicate();
    }

    /// [`Self::single`] with two more hosts, which have no replica yet.
    fn enlarged(fault: Option<Fault>) -> Self {
        let mut world = Self::single(fault);
        world.add_host();
        world.add_host();
        world
    }

    /// `hive build-volumes` with an inventory of the first `hosts` hosts. It does not wait.
    fn build_volumes(&mut self, hosts: usize) -> Result<(), String> {
        self.trace
            .push(format!("$ hive build-volumes, with {hosts} hosts"));
        if !self.has_quorum() {
            return Err("no quorum".into());
        }
        let ((wanted, mut site), inspections) = (self.inventory(), self.inspections());
        site.hosts
            .retain(|name, _| NAMES[..hosts].contains(&name.as_str()));
        if hosts == 1 && self.record.is_some() && self.fault == Some(Fault::SingleByInventory) {
            self.write_record(self.state().changed(|next| {
                next.hosts.retain(|name, _| site.hosts.contains_key(name));
                next.lease.current = next.hosts.keys().cloned().collect();
                next.lease.holder = None;
            }));
        }
        let there = There {
            records: self
                .record
                .iter()
                .map(|r| (r.identity.name.clone(), r.clone()))
                .collect(),
            others: inspections
                .keys()
                .map(|host| (host.clone(), [].into()))
                .collect(),
            ..There::default()
        };
        let plan = plan::plan(&[wanted], &site, &there, &Request::default(), || {
            format!("{:016}", 2)
        });
        let mut plan = plan.map_err(|refused| refused.to_string())?;
        if self.fault != Some(Fault::UnconfirmedGrowth) {
            relocate::check_first_peers(&plan, &inspections).map_err(|error| error.to_string())?;
        }
        relocate::add_generations(&mut plan, &inspections);
        let operation = match plan.lines.remove(0).action {
            Action::Create(new) => Operation::Create(new),
            Action::Change {
                record, mut state, ..
            } => {
                if self.fault == Some(Fault::UntaggedPeer) {
                    state.hosts.values_mut().for_each(|part| part.back = 0);
                }
                Operation::Change(Box::new((*record, *state)))
            }
            Action::Unchanged | Action::BeingRemoved => return Ok(()),
        };
        self.apply(&[operation], usize::MAX)
    }

    fn is_content(&self) -> bool {
        let seen = self.observe();
        status::volumes(&seen.reports, seen.records.as_ref()).is_content()
    }

    /// Takes so many single steps of the hosts and of DRBD, with a write after each. Returns whether all were acknowledged.
    fn advance(&mut self, steps: usize) -> bool {
        let mut acknowledged = true;
        for number in 0..steps {
            let host = number % self.hosts.len();
            if !self.reconcile(host) {
                self.finish_resync(host);
                self.connect_all();
            }
            acknowledged &= self.write(A);
        }
        acknowledged
    }
}

/// More steps than creation or growth needs.
const STEPS: usize = 36;

#[test]
fn creation_survives_a_power_failure_and_new_hosts_at_each_step() {
    for (steps, grows) in (0..STEPS).flat_map(|steps| [(steps, false), (steps, true)]) {
        let mut world = World::unborn(None);
        world.advance(steps);
        world.power_off(A);
        world.power_on(A);
        if grows {
            world.add_host();
            world.build_volumes(2).unwrap();
            world.assert_redundant();
        }
        world.settle();
        world.assert(
            world.clone().serve() == Some(A) && world.is_content(),
            "not healthy",
        );
        assert_eq!(world.situations(), []);
    }
}

#[test]
fn a_single_replica_returns_by_itself() {
    let faults: [fn(&mut World); 4] = [
        |world| world.power_off(A),
        |world| world.fail_disk(A),
        |world| world.hosts[A].is_disk_hung = true,
        |world| world.recover(A),
    ];
    for fault in faults {
        let mut world = World::single(None);
        fault(&mut world);
        world.settle();
        world.restore_disks();
        world.power_on(A);
        world.settle();
        assert_eq!(world.follow_doctor(), [""; 0]);
        world.assert(world.is_content(), "not healthy");
        world.assert_sound();
    }
}

#[test]
fn a_single_replica_is_restored_and_adopted_and_then_grows() {
    let mut world = World::single(None);
    world.succeeds("hive volumes snapshot create db before");
    world.write(A);
    world.stop_service();
    world.succeeds("hive volumes snapshot restore db before");
    assert_eq!(world.serve(), Some(A));
    world.lose_swarm_state();
    assert_eq!(world.follow_doctor(), ["hive volumes adopt db"]);
    world.add_host();
    world.build_volumes(2).unwrap();
    world.assert_redundant();
}

#[test]
fn growth_pauses_no_write_and_ends_with_failover() {
    let mut world = World::enlarged(None);
    world.build_volumes(3).unwrap();
    assert_eq!(relocate::resyncs(&world.observe()).len(), 1);
    let acknowledged = world.advance(STEPS);
    world.assert(
        acknowledged && world.state().lease.current.len() == 2,
        "paused or unfinished",
    );
    assert_eq!(relocate::resyncs(&world.observe()), []);
    world.power_off(A);
    world.settle();
    assert_eq!(world.serve(), Some(B));
    world.assert_sound();
}

#[test]
fn growth_survives_a_fault_at_each_step() {
    let faults: [fn(&mut World); 8] = [
        |world| world.power_off(A),
        |world| world.power_off(B),
        |world| world.all().for_each(|host| world.power_off(host)),
        |world| world.destroy(B),
        |world| world.isolate(A),
        |world| world.cut_link(A, B),
        |world| world.fail_disk(A),
        |world| world.fail_disk(B),
    ];
    for (steps, fault) in (0..STEPS).flat_map(|steps| faults.map(|fault| (steps, fault))) {
        let mut world = World::enlarged(None);
        world.build_volumes(3).unwrap();
        world.advance(steps);
        fault(&mut world);
        world.settle();
        world.serve();
        world.mend_network();
        world.restore_disks();
        world.all().for_each(|host| world.power_on(host));
        if world.hosts[A].is_flagged && !world.state().lease.current.contains("b") {
            // The only current replica has failed.
            world.follow_doctor();
        }
        world.build_volumes(3).unwrap();
        world.assert_redundant();
    }
}

#[test]
fn a_new_host_that_stays_lost_is_passed_over_or_replaced() {
    for steps in [None].into_iter().chain((0..STEPS).map(Some)) {
        let mut world = World::enlarged(None);
        if let Some(steps) = steps {
            world.build_volumes(3).unwrap();
            world.advance(steps);
        }
        world.destroy(B);
        world.build_volumes(3).unwrap();
        world.settle();
        assert_eq!(world.serve(), Some(A));
        world.wait(steps.map_or(0, |_| 30));
        world.assert_redundant();
    }
}

/// B has a write that A lacks, and is off.
fn leave_a_behind(world: &mut World) {
    world.build_volumes(3).unwrap();
    world.assert_redundant();
    world.stop_service();
    world.cut_link(A, B);
    assert!(world.start(B) && world.write(B));
    world.power_off(B);
}

/// The same after the swarm was recovered from a manager that missed the growth.
fn forget_the_peer(world: &mut World) {
    world.power_off(C);
    leave_a_behind(world);
    world.power_off(A);
    world.power_on(C);
    world.recover(C);
    world.mend_network();
    world.power_on(A);
    world.settle();
    assert!(replicas::is_single(world.state()));
}

#[test]
fn a_volume_that_is_wrongly_taken_for_single_loses_writes() {
    type Scenario = fn(&mut World);
    let scenarios: [(Fault, Scenario); 4] = [
        (Fault::ForgottenPeer, forget_the_peer),
        (Fault::UntaggedPeer, forget_the_peer),
        (Fault::UnconfirmedGrowth, |world| {
            forget_the_peer(world);
            drop(world.build_volumes(3));
        }),
        (Fault::SingleByInventory, |world| {
            leave_a_behind(world);
            drop(world.build_volumes(1));
        }),
    ];
    for (fault, scenario) in scenarios {
        let [mut sound, broken] = [None, Some(fault)].map(|fault| {
            let mut world = World::enlarged(fault);
            scenario(&mut world);
            world.settle();
            world.serve();
            world
        });
        let violation = broken.violation.as_deref().unwrap_or("nothing");
        broken.assert(
            violation.contains("serves without write"),
            &format!("{fault:?}: {violation}"),
        );
        sound.assert_sound();
        assert_eq!(sound.situations().first(), Some(&Situation::Unusable));
        sound.follow_doctor();
        sound.power_on(B);
        sound.mend_network();
        sound.settle();
        sound.build_volumes(3).unwrap();
        sound.assert_redundant();
    }
}

#[test]
fn a_shortened_host_list_leaves_the_volume_degraded() {
    let mut world = World::enlarged(None);
    world.build_volumes(3).unwrap();
    world.assert_redundant();
    world.power_off(B);
    world.settle();
    world.stop_service();
    world.build_volumes(1).unwrap();
    world.settle();
    assert_eq!(world.serve(), Some(A));
    assert!(!replicas::is_single(world.state()) && !world.is_content());
    assert_eq!(world.situations(), [Situation::Degraded]);
}

fn run(seed: u64) {
    let mut world = World::unborn(None);
    // Most runs have data by the time that hosts are added.
    if !seed.is_multiple_of(4) {
        world.settle();
        world.serve();
    }
    for number in 0..300 {
        let random = hash((seed, number));
        match random / 7 % 40 {
            0 if world.hosts.len() < 3 && world.has_swarm(A) => world.add_host(),
            1 => drop(world.build_volumes(world.hosts.len())),
            _ => step(&mut world, random),
        }
        world.assert_sound();
    }
    world.mend_network();
    world.restore_disks();
    world.all().for_each(|host| world.power_on(host));
    world.settle();
    if world.state().birth != Birth::Formatted {
        // A pair whose disk fails in the middle of its initialization must be recreated. It has no data.
        let has_failed =
            world.hosts.iter().any(|host| host.is_flagged) && !replicas::is_single(world.state());
        world.assert(has_failed && world.kept.is_empty(), "not initialized");
        return;
    }
    world.stop_service();
    world.follow_all_advice();
    if world.hosts.len() == 1 {
        world.add_host();
    }
    world.build_volumes(world.hosts.len()).unwrap();
    world.assert_redundant();
}

#[test]
fn random_faults_during_creation_and_growth_lose_no_write() {
    let failed = seeds().filter(|seed| std::panic::catch_unwind(|| run(*seed)).is_err());
    assert_eq!(Vec::from_iter(failed), [0; 0], "repeat one with HIVE_SEED");
}
