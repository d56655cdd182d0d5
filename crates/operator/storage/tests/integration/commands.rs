//! The subcommands of `hive volumes`: refused, repeated and interrupted.

use hive_storage::accept;

use crate::failure_table::{leave_b_behind, lose_a_during_the_resync};
use crate::world::{A, B, C, World};

#[track_caller]
fn is_refused(world: &mut World, command: &str, cause: &str) {
    let before = world.state().clone();
    let error = world.run(command, usize::MAX).unwrap_err();
    assert!(error.contains(cause), "{error}");
    assert_eq!(*world.state(), before);
}

#[test]
fn a_move_keeps_the_service_running_and_frees_the_old_host() {
    let mut world = World::new(3, None);
    is_refused(&mut world, "hive volumes move db --from a", "in use on a");
    is_refused(
        &mut world,
        "hive volumes move db --from c",
        "c has no replica",
    );
    is_refused(&mut world, "hive volumes move web --from b", "it has db");
    world.hosts[C].is_pool_full = true;
    is_refused(
        &mut world,
        "hive volumes move db --from b",
        "too little free space",
    );
    world.hosts[C].is_pool_full = false;
    for command in ["hive volumes move db --from b --to c"; 2] {
        world.succeeds(command);
        assert!(world.hosts[A].is_mounted && world.hosts[B].volumes.is_empty());
        world.assert_redundant();
    }
    world.succeeds("hive volumes move db --from c");
    world.assert_redundant();
    assert_eq!(world.situations(), []);
}

#[test]
fn a_move_needs_a_current_replica_to_stay() {
    let mut world = World::new(3, None);
    leave_b_behind(&mut world);
    world.stop_service();
    is_refused(&mut world, "hive volumes move db --from a", "not current");
}

#[test]
fn the_old_replica_of_an_unfinished_move_can_be_accepted() {
    let mut world = World::new(3, None);
    let written = world.required.clone();
    world.is_resync_slow = true;
    world
        .run("hive volumes move db --from b", usize::MAX)
        .unwrap();
    world.settle();
    world.destroy(A);
    world.is_resync_slow = false;
    let commands = world.follow_doctor();
    assert!(
        commands[0].contains("--on b --snapshot former-"),
        "{commands:?}"
    );
    assert!(world.required.is_superset(&written));
    world.wait(30);
    world.assert_redundant();
}

#[test]
fn a_snapshot_is_restored_and_the_restore_is_undone() {
    let mut world = World::new(3, None);
    world.succeeds("hive volumes snapshot create db before");
    is_refused(
        &mut world,
        "hive volumes snapshot create db before",
        "already exists",
    );
    is_refused(
        &mut world,
        "hive volumes snapshot create db former-1",
        "reserved",
    );
    let before = world.required.clone();
    world.serve().unwrap();
    let after = world.required.clone();
    is_refused(
        &mut world,
        "hive volumes snapshot restore db before",
        "in use on a",
    );
    is_refused(
        &mut world,
        "hive volumes accept db --snapshot before",
        "snapshot restore",
    );

    world.stop_service();
    world.succeeds("hive volumes snapshot restore db before");
    assert_eq!(world.hosts[B].replica().unwrap().writes, before);
    assert_eq!(world.snapshots(B), [""; 0]);
    let former = world.snapshots(A).pop().unwrap();
    world.succeeds(&format!("hive volumes snapshot restore db {former}"));
    assert_eq!(world.hosts[B].replica().unwrap().writes, after);
    world.assert_redundant();

    world.succeeds("hive volumes snapshot delete db before");
    is_refused(
        &mut world,
        "hive volumes snapshot delete db before",
        "no responding host",
    );
}

#[test]
fn an_acceptance_that_is_interrupted_at_any_step_can_be_finished() {
    let stale: fn(&mut World) = |world| {
        leave_b_behind(world);
        world.power_off(A);
        world.power_on(B);
    };
    for fail in [stale, lose_a_during_the_resync] {
        for limit in 0.. {
            let mut world = World::new(3, None);
            let first = world.required.clone();
            fail(&mut world);
            world.settle();
            let result = world.run("hive volumes accept db", limit);
            world.follow_doctor();
            assert!(world.required.is_superset(&first));
            world.power_on(A);
            world.assert_redundant();
            if result.is_ok() {
                assert!(limit > 4);
                break;
            }
        }
    }
}

#[test]
fn a_replica_is_not_accepted_on_a_host_that_cannot_list_its_disks() {
    let mut world = World::new(3, None);
    world.power_off(A);
    world.power_off(C);
    world.recover(B);
    let mut observation = world.observe();
    observation.inspections.clear();
    let error = accept::plan(&observation, "db", None, None).unwrap_err();
    assert!(error.to_string().contains("cannot list its disks"));
}
