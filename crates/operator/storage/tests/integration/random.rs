//! Failures, repairs and commands in random order. `HIVE_SEEDS=100000` runs that many; `HIVE_SEED=n` runs one.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use hive_storage::{accept, snapshots};
use hive_volumes::seen::DiskState;

use crate::world::{Fault, NAMES, VOLUME, World, index};

const STEPS: u64 = 300;

pub fn hash(value: (u64, u64)) -> usize {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish() as usize
}

/// One disk fails, or those of both replicas do, at any stage of a failover or repair.
fn fail_disks(world: &mut World, host: usize, choice: usize) {
    let pair = Vec::from_iter(world.state().copies().map(index));
    world.hosts[host].is_listed_when_failed = choice.is_multiple_of(2);
    match choice / 2 % 6 {
        0..3 => world.fail_disk(host),
        3 => world.fail_disks(&pair, &[]),
        4 => world.fail_disks(&pair, &pair[host % pair.len()..][..1]),
        _ => world.fail_disks(&pair, &pair),
    }
}

fn operate(world: &mut World, host: usize, choice: usize) {
    let (name, observation) = (NAMES[host], world.observe());
    let command = match choice % 8 {
        0 | 1 => format!("hive volumes move db --from {name}"),
        2 => format!("hive volumes snapshot create db s{}", world.clock),
        3 => {
            let entries = snapshots::list(&observation, None);
            let Some(entry) = entries.get(choice / 8 % 3) else {
                return;
            };
            format!("hive volumes snapshot restore db {}", entry.name)
        }
        _ if !world.has_quorum() && observation.stranded_managers.iter().any(|h| h == name) => {
            format!("hive recover {name}")
        }
        _ => {
            let Ok(record) = observation.pair(VOLUME) else {
                return;
            };
            let candidates = accept::candidates(&observation, record);
            let Some(candidate) = candidates.get(choice / 8 % 2) else {
                return;
            };
            candidate.command(VOLUME).join(" ")
        }
    };
    if let Err(error) = world.run(&command, choice / 64 % 40) {
        world.trace.push(format!("  {error}"));
    }
}

pub fn step(world: &mut World, random: usize) {
    let count = world.hosts.len();
    let (host, choice) = (random / 100 % count, random / 1000);
    match random % 100 {
        0..3 if world.hosts[host].is_on => world.power_off(host),
        3 => world.isolate(host),
        4 if count > 1 => world.cut_link(host, (host + 1 + choice % (count - 1)) % count),
        5 => fail_disks(world, host, choice),
        6..9 => world.mend_network(),
        9..16 => world.power_on(host),
        16..19 => {
            let me = &mut world.hosts[host];
            (me.is_disk_failed, me.is_disk_hung) = (false, false);
        }
        19..23 => world.stop(host),
        23..28 => _ = world.hosts[host].is_mounted || world.start(host),
        28..38 => _ = world.write(host),
        38..41 => {
            world.clock += 1800;
            world.replace_overdue();
        }
        41..51 => operate(world, host, choice),
        51..58 => world.connect_all(),
        58..64 => world.finish_resync(host),
        64..70 => world.fence(host),
        70..76 => world.join(host),
        76..82 => world.reconcile_fully(host),
        82..87 => world.watch(host),
        87 => world.run_safe_steps(),
        89..91 => world.verify(host),
        88 if choice.is_multiple_of(2) => {
            world.note(host, "has a hung disk");
            world.hosts[host].is_disk_hung = true;
        }
        _ => _ = world.reconcile(host),
    }
    world.check_disks();
}

/// Mostly faults of disks and their repairs, which the other faults and the operator would rarely let run for long.
fn storage_step(world: &mut World, random: usize) {
    let (host, choice) = (random / 100 % world.hosts.len(), random / 1000);
    match random % 100 {
        0..3 => fail_disks(world, host, choice),
        3..10 => world.restore_disks(),
        10..15 => _ = world.serve(),
        15..18 => world.settle(),
        18..21 => world.power_on(host),
        21..23 => step(world, choice),
        // The steps of DRBD and `hived`.
        _ => step(world, choice * 100 + 51 + random / 100 % 49),
    }
    world.check_disks();
}

/// Updates and rollbacks, which may be interrupted, among all other events.
fn rollback_step(world: &mut World, random: usize) {
    let choice = random / 100;
    match random % 100 {
        0..5 => _ = world.take_twins(choice.is_multiple_of(4)),
        5..11 => {
            let entries = snapshots::list(&world.observe(), None);
            let taken = Vec::from_iter(
                entries
                    .iter()
                    .filter(|it| it.name.to_string().starts_with('s')),
            );
            if let Some(entry) = taken.get(choice % taken.len().max(1)) {
                drop(world.roll_back(&entry.name, choice / 64 % 12));
            }
        }
        11..18 => _ = world.serve(),
        18..21 => world.settle(),
        _ => step(world, choice),
    }
    world.check_disks();
}

/// A host whose disk may stay failed, because the other host has a consistent replica.
fn dispensable_host(world: &World, choice: usize) -> Option<usize> {
    let record = world.record.as_ref()?;
    let pair = Vec::from_iter(record.state.copies().map(index));
    let (host, other) = (pair[choice % 2], pair[1 - choice % 2]);
    let is_consistent = world.hosts[other].replica()?.disk != DiskState::Inconsistent;
    let is_spare = world.is_made(other, record) && is_consistent;
    (world.hosts[host].is_disk_failed && is_spare).then_some(host)
}

fn run(seed: u64, fault: Option<Fault>) -> World {
    let mut world = World::new(3 + seed as usize % 2, fault);
    let step = [step, storage_step, rollback_step][seed as usize / 2 % 3];
    for number in 0..STEPS {
        step(&mut world, hash((seed, number)));
        world.assert_sound();
    }
    world.mend_network();
    let failed = dispensable_host(&world, hash((seed, STEPS)));
    world.restore_disks();
    if let Some(host) = failed {
        world.note(host, "keeps its failed disk");
        world.hosts[host].is_disk_failed = true;
    }
    world.all().for_each(|host| world.power_on(host));
    world.settle();
    world.stop_service();
    world.follow_all_advice();
    world.restore_disks();
    world.assert_redundant();
    world
}

pub fn seeds() -> std::ops::Range<u64> {
    let number = |name| {
        std::env::var(name)
            .ok()
            .map(|text| text.parse::<u64>().unwrap())
    };
    number("HIVE_SEED").map_or(0..number("HIVE_SEEDS").unwrap_or(90), |n| n..n + 1)
}

#[test]
fn no_write_is_lost_unless_accepted_and_every_state_has_a_way_out() {
    let seeds = seeds();
    let mut events = [
        ("is replaced by", 0),
        ("$ hive recover", 0),
        ("starts a verify", 0),
        ("keeps its failed disk", 0),
        ("finds the replicas identical", 0),
        ("the service is down", 0),
        ("recreating the replica whose disk failed", 0),
        ("marking the replica up to date", 0),
        ("setting the former replica aside", 0),
        ("has resynced from its twin", 0),
    ];
    let mut failed = Vec::new();
    for seed in seeds.clone() {
        let Ok(world) = std::panic::catch_unwind(|| run(seed, None)) else {
            println!("again with HIVE_SEED={seed}");
            failed.push(seed);
            continue;
        };
        for (event, count) in &mut events {
            *count += world
                .trace
                .iter()
                .filter(|line| line.contains(*event))
                .count();
        }
    }
    println!("{events:?}");
    assert_eq!(failed, [0; 0], "these seeds fail");
    // A simulation in which nothing happens proves nothing.
    assert!(
        events
            .iter()
            .all(|(_, count)| *count >= seeds.clone().count() / 20)
    );
}

#[test]
fn the_search_finds_what_a_hidden_flag_or_a_missing_comparison_causes() {
    for fault in [Fault::HiddenFlag, Fault::NoComparison] {
        let fails = |seed: &u64| std::panic::catch_unwind(|| run(*seed, Some(fault))).is_err();
        let seed = (0..200).find(fails);
        run(
            seed.unwrap_or_else(|| panic!("{fault:?} is not noticed")),
            None,
        );
    }
}
