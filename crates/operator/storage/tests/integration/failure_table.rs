//! Every failure ends in one of three ways: it heals, it heals when the hosts return, or the doctor's commands lead
//! out of it. A is the primary, B has the other replica, and C is a manager without one.

use hive_storage::doctor::findings::Situation;

use crate::drbd::Link;
use crate::world::{A, B, C, World};

struct Row {
    name: &'static str,
    fail: fn(&mut World),
    /// Whether the service runs again without an operator.
    heals: bool,
    /// The start of each command that the doctor prints if no host returns.
    commands: &'static [&'static str],
    /// Whether these commands give up acknowledged writes.
    loses: bool,
}

const HEALS: Row = Row {
    name: "",
    fail: |_| {},
    heals: true,
    commands: &[],
    loses: false,
};
const STOPS: Row = Row {
    heals: false,
    ..HEALS
};

/// Leaves B without A's latest write.
pub fn leave_b_behind(world: &mut World) {
    world.power_off(B);
    world.settle();
    assert_eq!(world.serve(), Some(A));
}

pub fn lose_a_during_the_resync(world: &mut World) {
    leave_b_behind(world);
    world.is_resync_slow = true;
    world.power_on(B);
    world.settle();
    assert_eq!(world.drbd(B).link, Link::SyncTarget(A));
    world.power_off(A);
    world.is_resync_slow = false;
}

pub fn revive_a_failed_disk_without_its_peer(world: &mut World) {
    world.fail_disk(B);
    world.power_off(A);
    world.power_off(B);
    world.hosts[B].is_disk_failed = false;
    world.power_on(B);
}

/// As after `drbdadm primary --force` on B while the link was down.
fn diverge(world: &mut World) {
    world.cut_link(A, B);
    world.settle();
    assert_eq!(world.serve(), Some(A));
    world.go_alone(B);
}

const TABLE: &[Row] = &[
    Row {
        name: "A is down",
        fail: |w| w.power_off(A),
        ..HEALS
    },
    Row {
        name: "B is down",
        fail: |w| w.power_off(B),
        ..HEALS
    },
    Row {
        name: "C is down",
        fail: |w| w.power_off(C),
        ..HEALS
    },
    Row {
        name: "the link between A and B is down",
        fail: |w| w.cut_link(A, B),
        ..HEALS
    },
    Row {
        name: "A is partitioned",
        fail: |w| w.isolate(A),
        ..HEALS
    },
    Row {
        name: "the disk of A fails",
        fail: |w| w.fail_disk(A),
        ..HEALS
    },
    Row {
        name: "the disk of B fails",
        fail: |w| w.fail_disk(B),
        ..HEALS
    },
    Row {
        name: "the service restarts during a verify, then A fails",
        fail: |w| {
            w.verify(A);
            w.stop_service();
            assert_eq!(w.serve(), Some(A));
            w.power_off(A);
        },
        ..HEALS
    },
    Row {
        name: "split brain",
        fail: |w| {
            diverge(w);
            w.mend_network();
        },
        ..HEALS
    },
    Row {
        name: "B and C are down",
        fail: |w| [B, C].into_iter().for_each(|host| w.power_off(host)),
        commands: &["hive recover a", "hive volumes accept db --on a"],
        ..STOPS
    },
    Row {
        name: "A and C are down",
        fail: |w| [A, C].into_iter().for_each(|host| w.power_off(host)),
        commands: &["hive recover b", "hive volumes accept db --on b"],
        ..STOPS
    },
    Row {
        name: "B was away, then A fails",
        fail: |w| {
            leave_b_behind(w);
            w.power_off(A);
            w.power_on(B);
        },
        commands: &["hive volumes accept db --on b"],
        loses: true,
        ..STOPS
    },
    Row {
        name: "B was away, then A and C fail",
        fail: |w| {
            leave_b_behind(w);
            [A, C].into_iter().for_each(|host| w.power_off(host));
            w.power_on(B);
        },
        commands: &["hive recover b", "hive volumes accept db --on b"],
        loses: true,
        ..STOPS
    },
    Row {
        name: "A fails during B's resync",
        fail: lose_a_during_the_resync,
        commands: &["hive volumes accept db --on b --snapshot resync-"],
        loses: true,
        ..STOPS
    },
    Row {
        name: "a disk fails, the other host dies, and the disk revives",
        fail: revive_a_failed_disk_without_its_peer,
        commands: &["hive volumes accept db --on b"],
        loses: true,
        ..STOPS
    },
    Row {
        name: "A was replaced, then C fails",
        fail: |w| {
            w.power_off(A);
            w.wait(30);
            w.assert_redundant();
            w.power_off(C);
        },
        commands: &["hive recover b", "hive volumes accept db --on b"],
        ..STOPS
    },
];

/// Failures that persist when hosts return.
const NEED_AN_OPERATOR: &[Row] = &[
    Row {
        name: "split brain after a recovery",
        fail: |w| {
            diverge(w);
            w.stop_service();
            w.recover(C);
            w.mend_network();
        },
        commands: &["hive volumes accept db --on a"],
        ..STOPS
    },
    Row {
        name: "a snapshot fills the pool",
        fail: |w| {
            w.succeeds("hive volumes snapshot create db old");
            w.hosts[A].is_pool_full = true;
        },
        commands: &[
            "hive ssh -t a -- sudo lvs",
            "hive volumes snapshot delete db old --on a",
        ],
        ..STOPS
    },
    Row {
        name: "the file system is damaged",
        fail: |w| {
            w.is_damaged = true;
            w.stop_service();
        },
        commands: &[
            "hive ssh -t a -- sudo drbdadm primary",
            "hive ssh -t a -- sudo drbdadm secondary",
        ],
        ..STOPS
    },
    Row {
        name: "the swarm's state is lost",
        fail: World::lose_swarm_state,
        commands: &["hive volumes adopt db"],
        ..STOPS
    },
    Row {
        name: "the swarm's state is lost while B is behind",
        fail: |w| {
            leave_b_behind(w);
            w.lose_swarm_state();
            w.power_on(B);
        },
        commands: &["hive volumes adopt db"],
        ..STOPS
    },
    Row {
        name: "the swarm's state is lost after A was replaced",
        fail: |w| {
            w.power_off(A);
            w.wait(30);
            w.assert_redundant();
            w.lose_swarm_state();
            w.power_on(A);
        },
        commands: &["hive volumes adopt db"],
        ..STOPS
    },
    Row {
        name: "the swarm's state and the disks of A are lost",
        fail: |w| {
            w.destroy(A);
            w.lose_swarm_state();
        },
        commands: &["hive volumes adopt db"],
        ..STOPS
    },
];

fn failed(row: &Row) -> World {
    println!("{}", row.name);
    let mut world = World::new(3, None);
    assert_eq!(world.situations(), []);
    (row.fail)(&mut world);
    world.settle();
    let is_served = world.serve().is_some();
    world.assert(is_served == row.heals, row.name);
    world
}

fn bring_back_all(world: &mut World) {
    world.mend_network();
    for host in world.all() {
        world.hosts[host].is_disk_failed = false;
        world.power_on(host);
    }
    world.assert_redundant();
}

#[test]
fn nothing_is_lost_if_the_hosts_return() {
    for row in TABLE {
        let mut world = failed(row);
        let written = world.required.clone();
        world.wait(60);
        bring_back_all(&mut world);
        assert!(world.required.is_superset(&written));
    }
}

#[test]
fn the_doctors_commands_lead_out_and_returning_hosts_overwrite_nothing() {
    for row in TABLE.iter().chain(NEED_AN_OPERATOR) {
        let mut world = failed(row);
        let written = world.required.clone();
        let commands = world.follow_doctor();
        let matches = commands
            .iter()
            .zip(row.commands)
            .all(|(a, b)| a.starts_with(b));
        world.assert(
            matches && commands.len() == row.commands.len(),
            &format!("{commands:?}"),
        );
        assert_eq!(!world.required.is_superset(&written), row.loses);
        assert!(world.required.contains(written.first().unwrap()));

        bring_back_all(&mut world);
        assert!(world.kept.is_superset(&written));
        for finding in world.doctor() {
            assert_eq!(finding.situation, Situation::FormerReplica, "{finding:?}");
            world.succeeds(&finding.steps[0].command());
        }
        assert_eq!(world.situations(), []);
        world.assert_redundant();
    }
}

#[test]
fn a_lost_host_is_replaced_after_the_delay_or_by_the_doctors_command() {
    for (lost, by_operator) in [(A, false), (B, false), (A, true), (B, true)] {
        let mut world = World::new(3, None);
        world.destroy(lost);
        world.wait(20);
        assert!(world.serve().is_some());
        assert_eq!(world.situations(), [Situation::Degraded]);
        match by_operator {
            true => world.succeeds(&world.doctor()[0].steps[0].command()),
            false => world.wait(10),
        }
        world.assert_redundant();
        assert_eq!(world.situations(), []);
    }
}

#[test]
fn a_failed_disk_is_replaced_or_its_replica_moves() {
    let mut world = World::new(3, None);
    world.fail_disk(B);
    world.settle();
    assert_eq!(world.situations(), [Situation::FailedCopy]);
    world.destroy(B);
    world.power_on(B);
    world.assert_redundant();

    world.fail_disk(B);
    world.settle();
    let advice = world.doctor().remove(0).advice.unwrap();
    let mut quoted = advice.split('`');
    world.succeeds(
        quoted
            .find(|text| text.starts_with("hive volumes"))
            .unwrap(),
    );
    world.assert_redundant();
}

#[test]
fn without_any_replica_the_doctor_restores_a_backup() {
    let mut world = World::new(3, None);
    world.destroy(A);
    world.destroy(B);
    world.succeeds(&world.doctor()[0].steps[0].command());
    let steps = world.doctor().remove(0).steps;
    assert_eq!(
        Vec::from_iter(steps.iter().map(|step| step.command())),
        [
            "hive build-volumes -D -l db --lost a,b",
            "hive build-volumes -l db --lost a,b",
            "hive backup restore -l volume:db",
            "hive deploy-services"
        ]
    );
}

#[test]
fn a_full_pool_is_found_although_the_report_has_another_one() {
    let mut world = World::new(3, None);
    world.hosts[A].is_pool_full = true;
    let mut observation = world.observe();
    let report = observation.reports.get_mut("a").unwrap().as_mut().unwrap();
    let pool = report.pool.as_mut().unwrap();
    (pool.group, pool.used) = ("first".into(), 0);
    let findings = hive_storage::doctor::diagnose(&observation);
    assert!(
        findings[0]
            .what
            .starts_with("thin pool vg/pool is nearly full")
    );
}

#[test]
fn a_replica_counts_as_up_to_date_only_once_it_is_admitted_which_a_verify_does_not_delay() {
    let up_to_date = |world: &World| {
        let seen = world.observe();
        hive_storage::status::volumes(&seen.reports, seen.records.as_ref()).volumes[0].up_to_date
    };
    let mut world = World::new(3, None);
    world.verify(A);
    world.write_record(world.state().changed(|s| _ = s.lease.current.remove("b")));
    assert_eq!(up_to_date(&world), 1);
    world.assert_redundant();
    assert!(world.drbd(A).is_verifying && up_to_date(&world) == 2);
}
