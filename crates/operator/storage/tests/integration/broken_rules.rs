//! Each rule is needed: its scenario is sound, and violates an invariant once the rule is broken.

use crate::disk_failures::{fail_both_disks, fail_both_disks_under_0_3};
use crate::failure_table::{
    leave_b_behind, lose_a_during_the_resync, revive_a_failed_disk_without_its_peer,
};
use crate::world::{A, B, C, Fault, World};

#[track_caller]
pub fn is_detected(fault: Fault, expected: &str, scenario: fn(&mut World)) {
    let run = |fault| {
        let mut world = World::new(3, fault);
        scenario(&mut world);
        world.settle();
        world.serve();
        world
    };
    run(None).assert_sound();
    let broken = run(Some(fault));
    let violation = broken.violation.as_deref().unwrap_or("nothing");
    broken.assert(violation.contains(expected), violation);
}

#[test]
fn replacing_beside_a_stale_replica_loses_writes() {
    is_detected(Fault::StaleSurvivor, "b serves without write", |world| {
        leave_b_behind(world);
        world.power_off(A);
        world.power_on(B);
        world.wait(30);
    });
}

#[test]
fn a_shared_secret_lets_a_replaced_host_pose_as_the_peer() {
    is_detected(Fault::SharedSecret, "b took a for its peer", |world| {
        world.power_off(A);
        world.wait(30);
        world.cut_link(B, C);
        world.power_on(A);
    });
}

#[test]
fn overwriting_a_former_replica_destroys_writes() {
    is_detected(Fault::NoSetAside, "destroyed the last copy", |world| {
        leave_b_behind(world);
        world.power_off(A);
        world.power_on(B);
        world.follow_doctor();
        world.power_on(A);
    });
}

#[test]
fn trusting_a_pair_that_the_swarm_has_forgotten_changing_loses_writes() {
    is_detected(Fault::ForgottenChange, "serves without write", |world| {
        world.power_off(A);
        world.wait(30);
        world.cut_link(B, C);
        assert!(world.start(C) && world.write(C));
        world.power_off(C);
        world.power_off(B);
        world.power_on(A);
        world.recover(A);
        world.power_on(B);
        world.settle();
        for host in ["a", "b"] {
            world.succeeds(&format!("hive ssh -t {host} -- sudo drbdadm connect db"));
        }
    });
}

#[test]
fn a_resync_without_a_snapshot_leaves_nothing_to_accept() {
    is_detected(Fault::NoResyncSnapshot, "nothing to accept", |world| {
        lose_a_during_the_resync(world);
        world.destroy(A);
        if world.run("hive volumes accept db", usize::MAX).is_err() {
            world.violate("there is nothing to accept".into());
        }
    });
}

#[test]
fn a_failed_disk_that_is_not_flagged_loses_writes() {
    let scenario = revive_a_failed_disk_without_its_peer;
    is_detected(Fault::NoFlag, "b serves without write", scenario);
}

#[test]
fn a_flag_that_only_its_host_knows_is_a_dead_end() {
    is_detected(Fault::HiddenFlag, "the service stays down", |world| {
        fail_both_disks(world, &[A, B]);
        let command = world.advice_of_status().pop().unwrap();
        world.succeeds(&command);
        if world.serve().is_none() {
            world.violate("the service stays down".into());
        }
    });
}

#[test]
fn continuing_without_comparing_the_flagged_replicas_loses_writes() {
    is_detected(Fault::NoComparison, "the last copy", |world| {
        fail_both_disks(world, &[A, B]);
    });
}

#[test]
fn deleting_the_snapshot_of_a_superseded_replica_destroys_writes() {
    let fault = Fault::SupersededSnapshotDeleted;
    is_detected(fault, "destroyed the last copy", |world| {
        fail_both_disks_under_0_3(world);
        world.hosts.iter_mut().for_each(|host| host.is_old = false);
        world.follow_doctor();
    });
}

#[test]
fn a_reboot_while_another_manager_is_off_costs_the_quorum() {
    is_detected(Fault::BlindReboot, "cost the quorum", |world| {
        world.power_off(C);
        world.hosts[A].is_disk_hung = true;
        world.settle();
        if world.serve() != Some(B) {
            world.violate("the service does not move".into());
        }
        world.restore_disks();
    });
}

#[test]
fn a_handover_between_paused_disks_restarts_the_service_for_nothing() {
    is_detected(Fault::BlindHandover, "was disturbed", |world| {
        let before = world.state().clone();
        world.hosts[A].is_disk_hung = true;
        world.hosts[B].is_disk_hung = true;
        world.settle();
        world.restore_disks();
        if !world.hosts[A].is_mounted || *world.state() != before {
            world.violate("the service was disturbed".into());
        }
    });
}
