//! Rollbacks that switch the volume to a snapshot.

use hive_volumes::VolumeName;
use hive_volumes::inspection::Request;
use hive_volumes::record::Twin;
use hive_volumes::repair::Action;
use hive_volumes::seen::DiskState;
use hive_volumes::storage::{SnapshotName, twin_tag};
use hive_volumes::switch::{self, Metadata, Replaced};
use hive_volumes::upkeep::Step;

use crate::broken_rules::is_detected;
use crate::failure_table::leave_b_behind;
use crate::world::{A, B, C, Fault, NAMES, VOLUME, World, Writes, index};

const ALL: usize = usize::MAX;

impl World {
    /// As `hive_snapshots::instant`, which tags the source only if nothing was written in between. Returns their name.
    pub fn take_twins(&mut self, is_disturbed: bool) -> Option<SnapshotName> {
        let is_source = |host: &usize| {
            let record = self.read_record(*host);
            record.is_some_and(|it| {
                it.state.lease.epoch == self.epoch
                    && it.state.lease.current.contains(NAMES[*host])
                    && self.is_made(*host, &it)
            }) && matches!(
                self.disk(*host),
                DiskState::UpToDate | DiskState::Consistent
            ) && !self.hosts[*host].is_flagged
                && !self.hosts[*host].is_disk_hung
        };
        let source = self
            .all()
            .filter(is_source)
            .max_by_key(|it| self.hosts[*it].is_mounted)?;
        let standby = self
            .peer(source)
            .filter(|it| self.disk(*it) == DiskState::UpToDate);
        let (now, bytes) = (self.tick(), self.state().size);
        let name = format!("s{now}").parse().unwrap();
        let id = if self.fault == Some(Fault::ConstantTwin) {
            1
        } else {
            now
        };
        // The IDs of real twins are far from the clock, which numbers the other UUIDs here.
        let tag = twin_tag(Twin {
            id: id << 44,
            bytes,
        });
        let mut is_verified = standby.is_some();
        for host in standby.into_iter().chain([source]) {
            if host == source && is_disturbed && self.write(source) {
                is_verified &= self.fault == Some(Fault::UnverifiedTwin);
            }
            self.snapshot(host, &name);
            let tags = &mut self.hosts[host].volumes.last_mut().unwrap().lvm.tags;
            tags.extend((host != source || is_verified).then(|| tag.clone()));
        }
        Some(name)
    }

    /// Stops the service, takes the undo, and switches. The request is interrupted after `limit` actions.
    pub fn roll_back(&mut self, name: &SnapshotName, limit: usize) -> Result<SnapshotName, String> {
        self.trace.push(format!("$ hive rollback --data {name}"));
        self.stop_service();
        let undo = self.take_twins(false).ok_or("no current replica")?;
        self.switch(name, limit).map(|()| undo)
    }

    fn switch(&mut self, name: &SnapshotName, limit: usize) -> Result<(), String> {
        let has_it = |host: &usize| {
            self.has_swarm(*host)
                && self
                    .group(*host)
                    .get(&name.logical_volume(VOLUME))
                    .is_some()
        };
        let members = self.state().copies().map(index).filter(has_it);
        let host = members.min_by_key(|it| !self.state().lease.current.contains(NAMES[*it]));
        let (volume, snapshot) = (VolumeName::new(VOLUME).unwrap(), name.clone());
        self.request(
            host.ok_or("no host has it")?,
            &Request::Switch { volume, snapshot },
            limit,
        )
    }

    fn content(&self, host: usize) -> Writes {
        self.hosts[host].replica().unwrap().writes.clone()
    }

    fn count(&self, event: &str) -> usize {
        self.trace
            .iter()
            .filter(|line| line.contains(event))
            .count()
    }

    /// Takes a snapshot, and writes more. Returns it with its content.
    fn update(&mut self) -> (SnapshotName, Writes) {
        let (name, content) = (self.take_twins(false).unwrap(), self.content(A));
        assert!(self.write(A));
        (name, content)
    }

    /// Both replicas have exactly this content, and none has been left behind.
    #[track_caller]
    fn assert_switched(&mut self, content: &Writes) {
        self.settle();
        self.assert(
            [self.content(A), self.content(B)] == [content.clone(), content.clone()],
            "other content",
        );
        let volumes = self.hosts.iter().flat_map(|host| &host.volumes);
        let mut names = volumes.map(|it| &it.lvm.name);
        self.assert(
            names.all(|it| it == VOLUME || it.contains("+snap.s")),
            "a replica is left",
        );
        self.assert_redundant();
    }
}

#[test]
fn a_rollback_and_its_undo_need_no_full_resync() {
    let mut world = World::new(3, None);
    let (name, old) = world.update();
    let new = world.content(A);
    let undo = world.roll_back(&name, ALL).unwrap();
    world.assert_switched(&old);
    for (name, content) in [(&undo, &new), (&name, &old)] {
        world.roll_back(name, ALL).unwrap();
        world.assert_switched(content);
    }
    assert_eq!(
        [world.count("from its twin"), world.count("in full")],
        [3, 0]
    );
}

#[test]
fn a_standby_that_misses_rollbacks_gets_only_the_later_writes() {
    let mut world = World::new(3, None);
    let (name, _) = world.update();
    leave_b_behind(&mut world);
    for _ in 0..2 {
        world.roll_back(&name, ALL).unwrap();
        assert_eq!(world.serve(), Some(A));
    }
    world.power_on(B);
    world.assert_switched(&world.content(A));
    assert_eq!(
        [world.count("from its twin"), world.count("in full")],
        [1, 0]
    );
}

#[test]
fn a_standby_without_a_twin_resyncs_in_full() {
    let mut world = World::new(3, None);
    let name = world.take_twins(true).unwrap();
    let content = world.content(A);
    world.roll_back(&name, ALL).unwrap();
    world.assert_switched(&content);
    assert_eq!(
        [world.count("from its twin"), world.count("in full")],
        [0, 1]
    );
}

#[test]
fn a_volume_that_has_grown_extends_the_clone_and_resyncs_in_full() {
    let mut world = World::new(3, None);
    let (name, _) = world.update();
    world.stop_service();
    let mut record = world.record.clone().unwrap();
    record.state.size *= 2;
    let (seen, group) = (world.seen(A, &record), world.group(A));
    let actions = switch::start(&record, "a", 0, &seen, &group, &name, Replaced::Delete).unwrap();
    assert!(actions.contains(&Action::Initialize(Metadata::Unrelated)));
    assert!((actions.iter()).any(|it| matches!(it, Action::Step(Step::ExtendBacking { .. }))));
}

#[test]
fn a_power_failure_at_any_step_of_either_host_is_survived() {
    for (victims, is_resumed) in [
        (&[A][..], false),
        (&[A], true),
        (&[B], false),
        (&[A, B], false),
    ] {
        for (limit, passes) in (0..8).flat_map(|limit| (0..10).map(move |passes| (limit, passes))) {
            let mut world = World::new(3, None);
            let (name, old) = world.update();
            let (new, before) = (world.content(A), world.state().origin.clone());
            drop(world.roll_back(&name, limit));
            for _ in 0..passes {
                world.reconcile(B);
                world.connect_all();
            }
            victims.iter().for_each(|host| world.power_off(*host));
            world.settle();
            if is_resumed {
                world.switch(&name, ALL).unwrap();
            }
            victims.iter().for_each(|host| world.power_on(*host));
            let has_started = world.state().origin != before;
            world.assert_switched(if has_started { &old } else { &new });
        }
    }
}

#[test]
fn a_host_of_release_0_5_0_that_drops_the_origin_only_causes_a_full_resync() {
    let mut world = World::new(3, None);
    let (name, old) = world.update();
    world.roll_back(&name, ALL).unwrap();
    world.write_record(world.state().changed(|next| next.origin = None));
    world.settle();
    assert_eq!((world.content(B), world.count("in full")), (old, 1));
    world.assert_redundant();
}

#[test]
fn twins_with_a_write_between_them_make_the_replicas_differ() {
    is_detected(Fault::UnverifiedTwin, "equal that differ", |world| {
        let name = world.take_twins(true).unwrap();
        world.roll_back(&name, ALL).unwrap();
    });
}

#[test]
fn a_snapshot_of_another_attempt_makes_the_replicas_differ() {
    is_detected(Fault::ConstantTwin, "equal that differ", |world| {
        let (name, _) = world.update();
        world.roll_back(&name, ALL).unwrap();
    });
}

#[test]
fn a_second_clone_during_the_resync_makes_the_replicas_differ() {
    is_detected(Fault::RepeatedClone, "equal that differ", |world| {
        let (name, _) = world.update();
        world.is_resync_slow = true;
        world.roll_back(&name, ALL).unwrap();
        assert_eq!(world.serve(), Some(A));
        world.settle();
        world.power_off(B);
        world.hosts[B].volumes.retain(|it| it.lvm.name != VOLUME);
        world.power_on(B);
        world.is_resync_slow = false;
    });
}

#[test]
fn a_second_clone_on_the_source_brings_back_old_data() {
    is_detected(Fault::RepeatedClone, "a serves without write", |world| {
        let (name, _) = world.update();
        leave_b_behind(world);
        world.roll_back(&name, ALL).unwrap();
        assert_eq!(world.serve(), Some(A));
        world.power_off(A);
        world.hosts[A].volumes.retain(|it| it.lvm.name != VOLUME);
        world.forget_destroyed();
        world.power_on(A);
    });
}

#[test]
fn deleting_a_replica_from_before_an_acceptance_destroys_writes() {
    is_detected(
        Fault::UnboundedReplacement,
        "destroyed the last copy",
        |world| {
            let (name, _) = world.update();
            leave_b_behind(world);
            world.power_off(A);
            world.power_on(B);
            world.follow_doctor();
            assert!(world.has_swarm(C));
            world.roll_back(&name, ALL).unwrap();
            world.power_on(A);
        },
    );
}
