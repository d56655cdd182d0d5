//! Simulates the lease of a DRBD 8.4 volume under crashes, partitions, late and lost responses, stale reads, swarm
//! recoveries and the faults of [`sick`] hosts. `HIVE_SEEDS=100000` runs that many seeds; `HIVE_SEED=n` replays one and
//! prints its trace.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod copy;
mod drbd;
mod eviction;
mod file_system;
mod freshness;
mod hived;
mod raft;
pub mod random;
mod sick;
mod world;

use std::time::Instant;

use copy::Role;
use hive_volumes::State;
use world::{Fault, World, first};

/// Things that happen before all is mended.
const STEPS: u64 = 3000;
/// Things that happen until all must be well again.
const SETTLING: u64 = 4000;
/// The time between two phases, after which a host may remount again.
const HOUR: u64 = 3601;

fn initial_state() -> State {
    let state: State = serde_json::from_str(include_str!("../../golden/state-1.json")).unwrap();
    let text = serde_json::to_string(&state).unwrap();
    let text = text.replace("p-hive", "h");
    first(serde_json::from_str(&text).unwrap())
}

fn run(seed: u64, fault: Option<Fault>, trace: bool) -> World {
    let mut world = World::new(seed, initial_state(), fault, trace);
    for _ in 0..STEPS {
        world.step();
        if world.violation.is_some() {
            return world;
        }
    }
    if settle(&mut world) && world.violation.is_none() {
        world.now += HOUR;
        world.lasting_fault();
    }
    world
}

/// Everything is mended: one host has the volume in use, and both have all there is. Returns false if hive
/// waits for the operator instead.
fn settle(world: &mut World) -> bool {
    world.calm = true;
    world.link = true;
    world.now += HOUR;
    world.note(|| "all is mended".to_owned());
    for host in 0..2 {
        world.hosts[host].reaches_raft = true;
        world.hosts[host].up = true;
        world.hosts[host].wanted = host == 0;
        world.heal(host);
    }
    let mut mended = false;
    for _ in 0..SETTLING {
        world.step();
        world.hosts[0].wanted = true;
        for host in &mut world.hosts {
            host.up = true;
        }
        let [a, b] = &world.hosts;
        let lease = &world.raft.newest().lease;
        let is_held = lease.holder.as_deref() == Some("h0") && lease.epoch == world.raft.epoch;
        let all = lease.current.len() == 2 && is_held && world.failed.or(world.filling).is_none();
        let equal = a.disk.writes == b.disk.writes && a.pending.is_empty();
        let used = a.role == Role::Primary && !a.frozen && !a.file_system_dead && !b.primary();
        mended = world.connected() && all && equal && used;
        if mended || world.violation.is_some() {
            break;
        }
    }
    if !mended && world.needs_operator() {
        return false;
    }
    if !mended {
        let lease = world.raft.newest().lease.clone();
        world.violate(format!("not well when all is mended: {lease:?}"));
    }
    world.check(0, "has settled");
    world.check(1, "has settled");
    true
}

fn tell(seed: u64) -> ! {
    let world = run(seed, None, true);
    let trace = world.trace.unwrap_or_default();
    let from = match std::env::var_os("HIVE_SEED") {
        Some(_) => 0,
        None => trace.len().saturating_sub(120),
    };
    for line in &trace[from..] {
        println!("{line}");
    }
    let violation = world.violation.unwrap_or_else(|| "no violation".into());
    panic!("seed {seed}: {violation}; again with HIVE_SEED={seed}");
}

fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().expect("a number"))
}

#[test]
fn no_acknowledged_write_is_lost_over_many_seeds() {
    if let Some(seed) = number("HIVE_SEED") {
        tell(seed);
    }
    let seeds = number("HIVE_SEEDS").unwrap_or(2000);
    let start = Instant::now();
    let (mut writes, mut promotions, mut takeovers, mut early, mut manual) = (0, 0, 0, 0, 0);
    for seed in 0..seeds {
        let world = run(seed, None, false);
        if world.violation.is_some() {
            tell(seed);
        }
        writes += world.acked.len();
        promotions += world.promotions;
        takeovers += world.takeovers;
        early += world.early_takeovers;
        manual += u64::from(!world.lasting);
    }
    println!(
        "{seeds} seeds, {writes} acknowledged writes, {promotions} promotions, {takeovers} takeovers ({early} early), {manual} need the operator, {:.1} s",
        start.elapsed().as_secs_f64()
    );
    // A simulation in which nothing happens proves nothing.
    assert!(promotions > 2 * seeds && takeovers > seeds / 10 && writes > 0);
    assert!(manual <= seeds / 10 && early > seeds / 20);
}

fn caught(fault: Fault) {
    caught_as(fault, "lacks write");
}

fn caught_as(fault: Fault, violation: &str) {
    let noticed = (0..3000).find_map(|seed| {
        let what = run(seed, Some(fault), false).violation?;
        what.contains(violation).then_some((seed, what))
    });
    let (seed, what) = noticed.unwrap_or_else(|| panic!("{fault:?} is not noticed in 3000 seeds"));
    assert_eq!(run(seed, None, false).violation, None);
    println!("{fault:?}: seed {seed}: {what}");
}

#[test]
fn a_handler_that_does_not_ask_is_noticed() {
    caught(Fault::FencedUnasked);
}

#[test]
fn a_stale_copy_that_is_promoted_is_noticed() {
    caught(Fault::StalePromoted);
}

#[test]
fn a_look_before_the_record_is_read_is_noticed() {
    caught(Fault::SeenBeforeRead);
}

#[test]
fn an_admission_without_a_version_is_noticed() {
    caught(Fault::BlindAdmission);
}

#[test]
fn a_record_from_before_recover_that_is_believed_is_noticed() {
    caught(Fault::EpochIgnored);
}

#[test]
fn the_removal_of_a_safeguard_for_acknowledged_writes_is_noticed() {
    use Fault::{AbortWithoutKill, Reattached, StaysConnected, Unflagged};
    for fault in [Unflagged, StaysConnected, Reattached, AbortWithoutKill] {
        caught(fault);
    }
}

#[test]
fn the_removal_of_a_safeguard_against_a_sick_host_is_noticed() {
    use Fault::{NoRemount, NoResume, NoTakeover, NoWithdrawal, SickHostFences};
    for fault in [
        NoWithdrawal,
        SickHostFences,
        NoTakeover,
        NoResume,
        NoRemount,
    ] {
        caught_as(fault, sick::NO_SERVICE);
    }
    caught_as(Fault::EndlessRemounts, file_system::REMOUNT_LOOP);
}

#[test]
fn the_removal_of_a_safeguard_of_early_mounts_is_noticed() {
    caught(Fault::EarlyMountWithoutLease);
    caught_as(Fault::EarlyMountWithoutProbe, eviction::NEEDLESS_TAKEOVER);
    caught_as(Fault::EndlessEarlyMount, "not well");
}

/// Too rare for a random search: the swarm forgets a fence before the peer has noticed the lost connection.
fn recover_after_a_fence(fault: Option<Fault>) -> Option<String> {
    let mut world = World::new(0, initial_state(), fault, false);
    world.calm = true;
    world.connect();
    let run_alone = |world: &mut World, host: usize| {
        world.hosts[host].wanted = true;
        for _ in 0..100 {
            world.hived_step(host);
            world.handler_step(host);
            world.raft_step();
        }
    };
    run_alone(&mut world, 0);
    let before_fence = world.raft.history.len();
    world.link = false;
    world.notice(0);
    run_alone(&mut world, 0);
    world.write(0);
    world.raft.recover(world.raft.history.len() - before_fence);
    run_alone(&mut world, 1);
    world.violation
}

#[test]
fn a_peer_that_is_not_asked_after_recover_is_noticed() {
    let what = recover_after_a_fence(Some(Fault::PeerUnasked)).unwrap();
    assert!(what.contains("lacks write"), "{what}");
    assert_eq!(recover_after_a_fence(None), None);
}
