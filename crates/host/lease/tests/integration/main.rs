//! A seeded simulation of one address under partitions, delays, pauses, restarts, clock drift and changes of
//! managers. `HIVE_SEEDS` sets the number of seeds, and `HIVE_SEED` replays one.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod world;

use world::{Defect, World};

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// Returns how often the address was acquired.
fn run(seed: u64, defect: Option<Defect>) -> Result<u64, String> {
    let mut world = World::random(seed, defect);
    world.run(120_000, true)?;
    world.heal();
    world.run(40_000, false)?;
    world.holder().ok_or("no holder after recovery")?;
    Ok(world.acquisitions)
}

#[test]
fn there_are_never_two_holders_and_one_after_recovery() {
    let seeds = match variable("HIVE_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..variable("HIVE_SEEDS").unwrap_or(200),
    };
    let mut acquisitions = 0;
    for seed in seeds.clone() {
        acquisitions += run(seed, None).unwrap_or_else(|error| panic!("HIVE_SEED={seed}: {error}"));
    }
    assert!(acquisitions > 2 * (seeds.end - seeds.start));
}

#[test]
fn broken_variants_have_two_holders() {
    for (defect, first) in [
        (Defect::VoterForgets, 5),
        (Defect::HolderCountsFromResponse, 9),
        (Defect::NoKernelLifetime, 13),
        (Defect::ReleaseBeforeRemoval, 68),
        (Defect::ExcessiveDrift, 1),
    ] {
        let fails = |seed: &u64| run(*seed, Some(defect)).is_err_and(|e| e.contains("two holders"));
        // The search starts at a seed that is known to find it.
        let seed = (first..first + 2000).find(fails);
        println!("{defect:?}: seed {seed:?}");
        assert!(seed.is_some(), "{defect:?} was not detected");
    }
}

/// Milliseconds of simulated time until another host holds the address.
fn takeover(seed: u64, event: impl Fn(&mut World, usize)) -> u64 {
    let mut world = World::healthy(seed);
    world.run(10_000 + seed * 20, false).unwrap();
    let first = world.holder().unwrap();
    event(&mut world, first);
    let start = world.now;
    while world.holder().is_none_or(|holder| holder == first) {
        world.run(1, false).unwrap();
        assert!(world.now < start + 60_000, "seed {seed}: no takeover");
    }
    let (elapsed, second) = (world.now - start, world.holder());
    world.heal();
    world.run(15_000, false).unwrap();
    assert_eq!((world.holder(), world.acquisitions), (second, 2));
    elapsed
}

#[test]
fn a_standby_takes_over_soon_and_keeps_the_address() {
    for seed in 0..15 {
        let partition = takeover(seed, World::isolate);
        assert!(partition <= 3400, "seed {seed}: {partition} ms");
        let drain = takeover(seed, World::drain);
        assert!(drain <= 1200, "seed {seed}: {drain} ms");
    }
}
