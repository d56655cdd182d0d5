//! Random services, volumes, hosts, edits, moves and host losses.

use std::collections::BTreeSet;

use hive_volumes::Module;
use hive_volumes::sets::{Availability, Service, moves, readiness, sets};

use super::world::{GIB, World};

/// How often each kind of move was made, to show that the seeds reach them.
#[derive(Debug, Default)]
struct Counts {
    converging: usize,
    evacuating: usize,
    replacing: usize,
    interrupted: usize,
}

fn any_host(world: &mut World) -> String {
    format!("h{}", world.random.index(world.cluster.nodes.len()))
}

fn any_service(world: &mut World, name: usize, volumes: usize) -> Service {
    let count = 1 + world.random.index(4).saturating_sub(world.random.index(3));
    let volumes = (0..count).map(|_| format!("v{}", world.random.index(volumes)));
    let volumes = volumes.collect();
    let constraint = match world.random.index(10) {
        0 => Some(format!("node.hostname == {}", any_host(world))),
        1 | 2 => Some(format!("node.hostname != {}", any_host(world))),
        _ => None,
    };
    Service {
        name: format!("s{name}"),
        volumes,
        constraints: constraint.into_iter().collect(),
        ..Service::default()
    }
}

/// Whether `hive check` accepts the services.
fn is_valid(world: &World, services: &[Service]) -> bool {
    let nodes = &world.cluster.nodes;
    (sets([], services).iter())
        .all(|set| world.placement(set).check(set, nodes, world.module).is_ok())
}

/// Adds or changes a service, unless `hive check` refuses that.
fn edit(world: &mut World, services: &mut Vec<Service>, volumes: usize) {
    let name = world.random.index(services.len() + 1);
    let mut edited = services.clone();
    edited.push(any_service(world, name, volumes));
    if name < services.len() {
        edited.swap_remove(name);
    }
    if is_valid(world, &edited) {
        *services = edited;
    }
}

fn run(seed: u64, module: Module, counts: &mut Counts) {
    let mut world = World::new(3 + seed as usize % 4, seed);
    world.module = module;
    let volumes = 2 + world.random.index(7);
    let mut sizes = Vec::new();
    for name in (0..volumes).map(|index| format!("v{index}")) {
        if world.random.chance(150) {
            let hosts = BTreeSet::from([any_host(&mut world)]);
            world.cluster.policy.diskless.insert(name.clone(), hosts);
        }
        sizes.push((name, GIB << world.random.index(3)));
    }
    for host in (0..world.cluster.nodes.len()).map(|index| format!("h{index}")) {
        let zone = world.random.index(2).to_string();
        world.cluster.policy.zones.insert(host, zone);
    }
    let mut services = Vec::new();
    for _ in 0..1 + world.random.index(8) {
        edit(&mut world, &mut services, volumes);
    }
    if world.random.chance(500) {
        world.create(&sizes, &[]);
    } else {
        world.create(&sizes, &services);
        assert_eq!(world.converge(&services), 0, "new sets need no move");
    }
    world.deploy(&services);
    for _ in 0..25 {
        step(&mut world, &mut services, volumes, counts);
        world.settle();
        for service in readiness::of(&world.cluster) {
            let mut sets = world.cluster.sets().into_iter();
            let set = sets.find(|set| set.services.iter().any(|s| s.name == service.service));
            assert_eq!(service.usable, world.usable_hosts(&set.unwrap().services));
        }
    }
    for node in &mut world.cluster.nodes {
        node.availability = Availability::Active;
    }
    world.apply(&services);
    assert_eq!(world.running().len(), services.len());
    for set in sets([], &services)
        .iter()
        .filter(|_| module == Module::Drbd84)
    {
        assert_eq!(world.pairs(&set.volumes).len(), 1, "{set:?}");
        let placement = world.placement(set);
        let possible = (&placement.storage & &placement.eligible).len().min(2);
        assert_eq!(world.usable_hosts(&set.services).len(), possible, "{set:?}");
    }
    assert_eq!(world.converge(&services), 0, "a second run moves nothing");
}

fn step(world: &mut World, services: &mut Vec<Service>, volumes: usize, counts: &mut Counts) {
    let (host, inspections) = (any_host(world), world.inspections());
    let volume = format!("v{}", world.random.index(volumes));
    let cluster = &world.cluster;
    let (batch, count) = match world.random.index(12) {
        0 | 1 => return world.set_availability(&host, Availability::Down),
        2 => return world.set_availability(&host, Availability::Drained),
        3 => {
            let nodes = world.cluster.nodes.iter_mut();
            return nodes.for_each(|node| node.availability = Availability::Active);
        }
        4 => return world.resync(700),
        5 => {
            edit(world, services, volumes);
            if world.random.chance(500) {
                world.deploy(services);
            }
            return;
        }
        6 | 7 => {
            let mut sets = sets([&volume], services).into_iter();
            let set = sets.find(|set| set.volumes.contains(&volume)).unwrap();
            let planned = moves::converge(cluster, &set, &inspections);
            (planned.ok().map(|p| p.batch), &mut counts.converging)
        }
        8 | 9 => {
            let batch =
                moves::evacuate(cluster, &cluster.set_of(&volume), &host, None, &inspections);
            (batch.ok(), &mut counts.evacuating)
        }
        _ => {
            let lost = cluster.nodes.iter().find(|node| !world.is_up(&node.host));
            let batch = lost.and_then(|node| moves::replacement(cluster, &node.host, &inspections));
            (batch, &mut counts.replacing)
        }
    };
    let Some(batch) = batch.filter(|batch| !batch.is_empty()) else {
        return;
    };
    let written = match world.random.chance(300) {
        true => 1 + world.random.index(batch.len()),
        false => batch.len(),
    };
    *count += 1;
    counts.interrupted += usize::from(written < batch.len());
    world.write_checked(&batch, written);
}

fn run_seeds(module: Module, default: u64) -> Counts {
    let number = |name| Some(std::env::var(name).ok()?.parse::<u64>().unwrap());
    let seeds = match number("HIVE_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("HIVE_SEEDS").unwrap_or(default),
    };
    let mut counts = Counts::default();
    for seed in seeds {
        let attempt = std::panic::AssertUnwindSafe(|| run(seed, module, &mut counts));
        assert!(
            std::panic::catch_unwind(attempt).is_ok(),
            "HIVE_SEED={seed}"
        );
    }
    println!("{counts:?}");
    counts
}

#[test]
fn every_set_ends_with_one_pair_and_no_service_loses_its_host() {
    let counts = run_seeds(Module::Drbd84, 200);
    if std::env::var_os("HIVE_SEED").is_none() {
        let Counts {
            converging,
            evacuating,
            replacing,
            interrupted,
        } = counts;
        assert!(converging.min(evacuating).min(replacing).min(interrupted) > 10);
    }
}

#[test]
fn sharing_services_stay_together_with_drbd_9() {
    let counts = run_seeds(Module::Drbd9, 50);
    assert_eq!(counts.converging + counts.evacuating + counts.replacing, 0);
}
