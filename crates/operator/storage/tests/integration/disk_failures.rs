//! Failures of both disks, and of the only current one. A is the primary, and B has the other replica.

use hive_volumes::seen::DiskState;

use crate::failure_table::leave_b_behind;
use crate::world::{A, B, World};

/// Shared storage fails for a while. Each of `last_writes` has acknowledged a write that the other disk failed.
pub fn fail_both_disks(world: &mut World, last_writes: &[usize]) {
    world.fail_disks(&[A, B], last_writes);
    world.settle();
    world.restore_disks();
    world.settle();
}

/// Release 0.3.0 takes the flagged replica on A for a source, and discards the one on B.
pub fn fail_both_disks_under_0_3(world: &mut World) {
    world.hosts.iter_mut().for_each(|host| host.is_old = true);
    fail_both_disks(world, &[A, B]);
    assert!(world.hosts[A].is_flagged && !world.hosts[B].is_flagged);
    assert_eq!(world.disk(B), DiskState::Inconsistent);
}

#[test]
fn identical_replicas_continue_without_the_operator() {
    for is_listed in [false, true] {
        let mut world = World::new(3, None);
        world.hosts[A].is_listed_when_failed = is_listed;
        world.hosts[B].is_listed_when_failed = is_listed;
        fail_both_disks(&mut world, &[]);
        world.assert_redundant();
        assert_eq!(world.situations(), []);
    }
}

#[test]
fn replicas_that_differ_are_both_kept_until_a_printed_command_accepts_one() {
    for last_writes in [&[A][..], &[B], &[A, B]] {
        let mut world = World::new(3, None);
        fail_both_disks(&mut world, last_writes);
        world.wait(60);
        world.run_safe_steps();
        assert_eq!(world.serve(), None);
        assert_eq!(
            [A, B].map(|host| world.disk(host)),
            [DiskState::Consistent; 2]
        );
        assert_eq!(world.advice_of_status().len(), 2);
        let written = world.kept.clone();
        assert_eq!(world.follow_all_advice().len(), 1);
        world.assert_redundant();
        assert!(world.kept.is_superset(&written));
    }
}

#[test]
fn an_acceptance_of_a_flagged_replica_can_be_interrupted_at_any_step() {
    for limit in 0..8 {
        let mut world = World::new(3, None);
        fail_both_disks(&mut world, &[A, B]);
        drop(world.run("hive volumes accept db", limit));
        world.follow_all_advice();
        world.assert_redundant();
    }
}

#[test]
fn a_volume_that_0_3_left_without_a_usable_replica_recovers_before_and_after_the_upgrade() {
    for is_upgraded in [false, true] {
        let mut world = World::new(3, None);
        fail_both_disks_under_0_3(&mut world);
        (world.hosts.iter_mut()).for_each(|host| host.is_old = !is_upgraded);
        assert_eq!(world.follow_all_advice(), ["hive volumes accept db --on a"]);
        world.assert_redundant();
    }
}

#[test]
fn the_cli_recognizes_the_flag_by_the_message_of_0_3() {
    let mut world = World::new(3, None);
    fail_both_disks_under_0_3(&mut world);
    let message = "the disk on a failed; its replica may lack acknowledged writes, and waits for the one on b. To \
                   continue without those writes, run `hive volumes accept db --on a`";
    world.hosts[A].trouble = Some(message.into());
    let command = world.advice_of_status().remove(0);
    world.succeeds(&command);
    world.assert_redundant();
}

#[test]
fn the_only_current_replica_continues_when_its_disk_works_again() {
    let mut world = World::new(3, None);
    leave_b_behind(&mut world);
    world.fail_disk(A);
    world.power_on(B);
    world.settle();
    assert_eq!(world.serve(), None);
    world.restore_disks();
    world.assert_redundant();
}

#[test]
fn the_stale_replica_can_be_accepted_while_the_primary_waits_for_its_disk() {
    let mut world = World::new(3, None);
    leave_b_behind(&mut world);
    world.fail_disk(A);
    world.power_on(B);
    assert_eq!(world.follow_doctor(), ["hive volumes accept db --on b"]);
    world.restore_disks();
    world.assert_redundant();
}

#[test]
fn a_flagged_current_replica_is_preferred_to_a_stale_one() {
    let mut world = World::new(3, None);
    leave_b_behind(&mut world);
    world.power_off(A);
    world.power_on(A);
    world.fail_disk(A);
    world.restore_disks();
    world.power_on(B);
    let written = world.required.clone();
    assert_eq!(world.follow_all_advice(), ["hive volumes accept db --on a"]);
    assert!(world.required.is_superset(&written));
    world.assert_redundant();
}

#[test]
fn no_safe_step_connects_a_flagged_replica() {
    let mut world = World::new(3, None);
    world.fail_disk(B);
    world.restore_disks();
    world.run_safe_steps();
    world.assert_redundant();
}
