//! The lease of volumes with two copies, against crashes, cut links, late and lost answers, records that
//! lag behind and swarms made anew. `HIVE_SEEDS=100000` runs that many; `HIVE_SEED=n` runs one and prints
//! what happened.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod copy;
mod drbd;
mod hived;
mod raft;
pub mod random;
mod world;

use std::time::Instant;

use copy::Role;
use hive_volumes::State;
use world::{Fault, World, first};

/// Things that happen before all is mended.
const STEPS: u64 = 3000;
/// Things that happen until all must be well again.
const SETTLING: u64 = 4000;

fn run(seed: u64, fault: Option<Fault>, trace: bool) -> World {
    let state: State = serde_json::from_str(include_str!("../../golden/state-1.json")).unwrap();
    let text = serde_json::to_string(&state).unwrap();
    let text = text.replace("p-hive", "h");
    let state = first(serde_json::from_str(&text).unwrap());
    let mut world = World::new(seed, state, fault, trace);
    for _ in 0..STEPS {
        world.step();
        if world.violation.is_some() {
            return world;
        }
    }
    settle(&mut world);
    world
}

/// Everything is mended: one host has the volume in use, and both have all there is.
fn settle(world: &mut World) {
    world.calm = true;
    world.link = true;
    world.note(|| "all is mended".to_owned());
    for host in 0..2 {
        world.hosts[host].reaches_raft = true;
        world.hosts[host].up = true;
        world.hosts[host].wanted = host == 0;
    }
    let mut mended = false;
    for _ in 0..SETTLING {
        world.step();
        world.hosts[0].wanted = true;
        for host in &mut world.hosts {
            host.up = true;
        }
        let [a, b] = &world.hosts;
        let all = world.raft.newest().lease.current.len() == 2;
        let equal = a.disk.writes == b.disk.writes && a.pending.is_empty();
        let used = a.role == Role::Primary && !a.frozen && !b.primary();
        mended = world.connected() && all && equal && used;
        if mended || world.violation.is_some() {
            break;
        }
    }
    if !mended {
        let lease = world.raft.newest().lease.clone();
        world.violate(format!("not well when all is mended: {lease:?}"));
    }
    world.check(0, "has settled");
    world.check(1, "has settled");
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
    let (mut writes, mut promotions, mut takeovers) = (0, 0, 0);
    for seed in 0..seeds {
        let world = run(seed, None, false);
        if world.violation.is_some() {
            tell(seed);
        }
        writes += world.acked.len();
        promotions += world.promotions;
        takeovers += world.takeovers;
    }
    println!(
        "{seeds} seeds, {writes} acknowledged writes, {promotions} promotions, {takeovers} takeovers, {:.1} s",
        start.elapsed().as_secs_f64()
    );
    // A simulation in which nothing happens proves nothing.
    assert!(promotions > 2 * seeds && takeovers > seeds / 10 && writes > 0);
}

fn caught(fault: Fault) {
    let noticed = (0..3000).find_map(|seed| {
        let what = run(seed, Some(fault), false).violation?;
        what.contains("lacks write").then_some((seed, what))
    });
    let (seed, what) = noticed.unwrap_or_else(|| panic!("{fault:?} is not noticed in 3000 seeds"));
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
fn a_copy_without_a_disk_that_stays_current_is_noticed() {
    caught(Fault::Undiscounted);
}

/// The rarest of them: it takes a new swarm between a fence and the peer's noticing.
const PEER_UNASKED: u64 = 6335;

#[test]
fn a_peer_that_is_not_asked_after_recover_is_noticed() {
    let broken = run(PEER_UNASKED, Some(Fault::PeerUnasked), false);
    let what = broken.violation.unwrap();
    assert!(what.contains("lacks write"), "{what}");
    assert_eq!(run(PEER_UNASKED, None, false).violation, None);
}
