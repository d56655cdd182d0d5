//! Virtual IPs and marks against partitions, crashes, daemons that are killed, and persons who change
//! services, over many seeds. `HIVE_SEEDS=100000` runs that many; `HIVE_SEED=n` runs one and prints
//! what happened. At no moment, watched every 50 ms, may two hosts have one address.

// As in every test; clippy sees helpers of integration tests as ordinary code.
#![allow(clippy::unwrap_used)]

mod busy;
mod host;
mod random;
mod swarm;
mod world;

use world::{Fault, World};

/// What a seed came to: the first thing that must never be.
fn run(seed: u64, trace: bool) -> (Option<String>, u64) {
    let mut world = World::new(seed, None, trace);
    world.stormy(120_000);
    world.calm(90_000);
    world.judge_rest();
    (world.violation, world.takeovers)
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

#[test]
fn never_two_holders_and_all_is_right_once_it_is_calm() {
    if let Some(seed) = number("HIVE_SEED") {
        let (violation, _) = run(seed, true);
        assert_eq!(violation, None);
        return;
    }
    let seeds = number("HIVE_SEEDS").unwrap_or(20);
    let mut takeovers = 0;
    for seed in 0..seeds {
        let (violation, more) = run(seed, false);
        assert!(violation.is_none(), "HIVE_SEED={seed}: {violation:?}");
        takeovers += more;
    }
    println!("{seeds} seeds, {takeovers} times an address was taken");
    assert!(takeovers > seeds, "nothing happened: {takeovers}");
}

/// The first violation in a seed of ordinary life. In every third seed, a service has three tasks.
fn run_busy(seed: u64, fault: Option<Fault>, trace: bool) -> Option<String> {
    let mut world = World::new(seed, fault, trace);
    // A slower `hived` is unreachable, which is a fault.
    world.max_latency = 2000;
    world.calm(30_000);
    world.swarm.truth.services[0].single = !seed.is_multiple_of(3);
    world.busy(120_000);
    world.violation
}

#[test]
fn a_slow_docker_moves_an_address_only_to_a_host_that_can_serve() {
    let seeds = match number("HIVE_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("HIVE_SEEDS").unwrap_or(6),
    };
    for seed in seeds {
        let violation = run_busy(seed, None, number("HIVE_SEED").is_some());
        assert_eq!(violation, None, "HIVE_SEED={seed}");
    }
}

#[test]
fn the_removal_of_each_safeguard_against_a_slow_docker_is_found() {
    // Each search starts at a seed that is known to find the defect.
    for (fault, first, symptom) in [
        (Fault::NeedsDocker, 0, "which only it can serve"),
        (Fault::TrustsSwarm, 15, "which only it can serve"),
        (Fault::NoCache, 1, "which only it can serve"),
        (Fault::NoProcessCheck, 1, "without a container"),
        (Fault::NoPeerViews, 11, "although another host serves it"),
    ] {
        let shows =
            |seed: &u64| run_busy(*seed, Some(fault), false).is_some_and(|v| v.contains(symptom));
        let found = (first..first + 100).find(shows);
        println!("{fault:?}: seed {found:?}");
        assert!(found.is_some(), "{fault:?} was never noticed");
    }
}
