//! Hosts that do not return: a manager, and a node that drained itself for a reboot.

use std::thread::sleep;
use std::time::Duration;

use hive_appliance::paths::Paths;
use hive_appliance::swarm::Engine;
use hive_inventory::node::SwarmRole;

use crate::engines::{Machine, Switch, missing, runtime, wait};
use crate::sample::Authority;
use crate::{address, seed, swarm, three_managers};

#[test]
#[ignore = "suite promotion"]
fn lost_managers_are_exchanged_and_their_own_drain_is_no_maintenance() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    let (directory, switch) = (tempfile::tempdir().unwrap(), Switch::new());
    let (authority, numbers) = (Authority::new("engines CA"), [1, 2, 3, 4]);
    let seeds = numbers.map(|number| seed(&authority, number, &numbers));
    let mut machines =
        numbers.map(|n| Machine::new(directory.path(), &format!("e{n}"), address(n)));
    for (machine, seed) in machines.iter_mut().zip(&seeds) {
        machine.on(&switch, seed);
    }
    let is = |machine: &Machine, role| swarm(machine).is_some_and(|swarm| swarm.role == role);
    wait("three managers and a worker", &machines.each_ref(), || {
        let managers = Vec::from_iter(machines.iter().filter(|m| !is(m, SwarmRole::Worker)));
        managers.len() == 3 && three_managers(&managers)
    });
    let dead = machines
        .iter()
        .rposition(|m| is(m, SwarmRole::Manager))
        .unwrap();
    machines[dead].off();
    sleep(Duration::from_secs(9 * 60));
    let others = Vec::from_iter((0..4).filter(|i| *i != dead).map(|i| &machines[i]));
    assert!(others.iter().any(|m| is(m, SwarmRole::Worker)), "too early");
    wait("the worker to be a manager", &others, || {
        three_managers(&others)
    });
    machines[dead].on(&switch, &seeds[dead]);
    wait(
        "the former manager to be a worker",
        &machines.each_ref(),
        || is(&machines[dead], SwarmRole::Worker),
    );

    let root = |index: usize| directory.path().join(format!("e{}", index + 1));
    let (options, peers) = (seeds[0].swarm.clone(), &seeds[0].peers);
    let engine = Engine::new(&Paths::below(&root(0)), options, address(1).into(), peers);
    let is_in_maintenance = || runtime().block_on(engine.is_in_maintenance());
    let (hived, root) = (env!("CARGO_BIN_EXE_hived"), root(dead));
    machines[dead].within(&[
        hived,
        "--below",
        root.to_str().unwrap(),
        "handover",
        "begin",
    ]);
    assert_eq!(is_in_maintenance(), Ok(true));
    machines[dead].off();
    wait("the drain to stop counting", &machines.each_ref(), || {
        is_in_maintenance() == Ok(false)
    });
}
