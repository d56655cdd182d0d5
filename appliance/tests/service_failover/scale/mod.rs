//! The part of `cargo xtask bench scale` with many hosts: what hive's daemons and Docker's cost while idle.

use std::thread::sleep;
use std::time::{Duration, Instant};

use hive_inventory::seed::Member;

use crate::engines::image::import;
use crate::engines::{Machine, Switch, runtime, wait};
use crate::sample::Authority;
use crate::{VIP, address, holders, seed};

const SIZES: [u8; 3] = [5, 10, 20];
const MANAGERS: usize = 3;
const WINDOW: Duration = Duration::from_secs(30);
/// The first counter has Raft and gossip, and the second everything else.
const COUNT: &str = "add table inet count; add chain inet count out { type filter hook output priority 0; };
    add rule inet count out oifname != eth0 accept; add chain inet count docker; add rule inet count docker counter accept;
    add rule inet count out th sport { 2377, 7946 } goto docker; add rule inet count out th dport { 2377, 7946 } goto docker;
    add rule inet count out counter";
/// Milliseconds of CPU time with finished children, and KiB sent: each for hive, then for Docker.
const READ: &str = r#"for names in 'hived|follow-swarm' 'dockerd|containerd\)'; do
        cat /proc/[0-9]*/stat | grep -E "\(($names)" | awk '{ sum += $14 + $15 + $16 + $17 } END { print sum * 10 }'
    done
    for chain in out docker; do nft list chain inet count $chain | awk '/counter/ { print $5 / 1024 }'; done"#;

fn read(machine: &Machine) -> (Instant, [f64; 4]) {
    let text = machine.within(&["sh", "-c", READ]);
    (
        Instant::now(),
        Vec::from_iter(text.lines().map(|line| line.parse().unwrap()))
            .try_into()
            .unwrap(),
    )
}

/// One row of the table.
fn measure(size: u8) -> String {
    let (directory, switch, authority) = (
        tempfile::tempdir().unwrap(),
        Switch::new(),
        Authority::new("scale CA"),
    );
    let (numbers, start) = (Vec::from_iter(1..=size), Instant::now());
    let machines = Vec::from_iter(numbers.iter().map(|&number| {
        let mut seed = seed(&authority, number, &numbers);
        seed.peers[MANAGERS..]
            .iter_mut()
            .for_each(|peer| peer.member = Some(Member::Worker));
        let mut machine = Machine::new(directory.path(), &format!("f{number}"), address(number));
        machine.follows = true;
        machine.on(&switch, &seed);
        machine
    }));
    let socket = format!("unix://{}/f1/run/docker.sock", directory.path().display());
    let docker = |arguments: &str| {
        machines[0].within(&["sh", "-c", &format!("docker -H {socket} {arguments}")])
    };
    let all = Vec::from_iter(&machines);
    wait("one swarm", &all, || {
        let nodes = docker("node ls");
        nodes.matches("Ready").count() == machines.len()
            && nodes.matches("Reachable").count() == MANAGERS - 1
    });
    let formed = start.elapsed().as_secs();
    for machine in &machines {
        runtime().block_on(import(&machine.docker(), &[]));
        machine.within(&["nft", COUNT]);
    }
    docker(&format!(
        "service create -d --mode global --label HIVE_VIP={VIP} --network host --no-resolve-image tiny /bin/busybox sleep 1d"
    ));
    wait("all tasks and the address", &all, || {
        docker("service ls").contains(&format!(" {size}/{size} ")) && holders(&machines).len() == 1
    });
    sleep(WINDOW / 2);

    let before = Vec::from_iter(machines.iter().map(read));
    sleep(WINDOW);
    let after = Vec::from_iter(machines.iter().map(read));
    let cells = [0, 1, 2, 3].map(|column| {
        let rates = before
            .iter()
            .zip(&after)
            .map(|(old, new)| (new.1[column] - old.1[column]) / (new.0 - old.0).as_secs_f64());
        format!(
            "{:.1} ({:.1})",
            rates.clone().sum::<f64>() / f64::from(size),
            rates.fold(0.0, f64::max)
        )
    });
    format!("| {size} | {formed} | {} |", cells.join(" | "))
}

#[test]
#[ignore = "suite bench"]
fn many_hosts() {
    if let Some(reason) = hive_testkit::missing(&["dockerd", "docker", "nft", "busybox"]) {
        return hive_testkit::skip(reason);
    }
    println!(
        "Per host: the mean, and the busiest in parentheses\n\
         | Hosts | Seconds to one swarm | hive: CPU ms/s | Docker: CPU ms/s | hive: KiB/s sent | Docker: KiB/s sent |\n{}",
        SIZES.map(measure).join("\n")
    );
}
