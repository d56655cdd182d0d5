//! `cargo xtask bench vip`: the longest time without a response from an address, beside keepalived's on the same
//! hosts and in the same failures.

use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use hive_tests::cluster::{Cluster, HOSTS, mac};
use hive_tests::{Site, skipped};

use super::deployed::write_services;
use super::keepalived;
use super::stage::{SERVICE, Stage, VIP};
use super::takeover::takeover;
use crate::failure::Failure;

/// The address of the global service that keepalived tracks.
const GLOBAL: Ipv4Addr = Ipv4Addr::new(192, 168, 77, 92);
const ADDRESSES: [(&str, Ipv4Addr); 3] = [
    ("global service", GLOBAL),
    ("single replica", VIP),
    ("keepalived", keepalived::ADDRESS),
];

/// The role of the failing host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Leader,
    Follower,
}

const CASES: [(Failure, Role); 6] = [
    (Failure::Kill, Role::Follower),
    (Failure::Drain, Role::Follower),
    (Failure::Partition, Role::Follower),
    (Failure::Partition, Role::Leader),
    (Failure::PowerCut, Role::Follower),
    (Failure::PowerCut, Role::Leader),
];

/// What the prober saw of one address in one failure.
#[derive(Debug, Clone, Copy)]
struct Measured {
    gap: Duration,
    /// Moments with two holders.
    conflicts: usize,
}

#[test]
#[ignore = "suite bench"]
fn keepalived_beside_ours() {
    if std::env::var_os("HIVE_BENCH").is_none() {
        skipped("a benchmark; `cargo xtask bench vip` runs it");
        return;
    }
    let cluster = Cluster::running()
        .unwrap_or_else(|| Cluster::start(site()))
        .with_boxes();
    let stage = Stage::new(cluster, &ADDRESSES.map(|(_, address)| address));
    stage.cluster.ok(&["build-networks"]);
    stage.cluster.ok(&["deploy-services"]);
    keepalived::create(&stage, &format!("--label HIVE_VIP={GLOBAL}"));
    let results = CASES.map(|(failure, role)| measure(&stage, failure, role));
    keepalived::stop(&stage);
    stage.remove(keepalived::SERVICE);

    let names = ADDRESSES.map(|(name, _)| format!("{name:>16}")).concat();
    println!(
        "\nlongest gap in seconds (moments with two holders)\n{:28}{names}",
        ""
    );
    for (case, result) in CASES.iter().zip(results) {
        println!("{}", row(*case, result));
    }
    let ours = results.iter().flat_map(|result| &result[..2]);
    assert_eq!(ours.map(|measured| measured.conflicts).sum::<usize>(), 0);
}

fn site() -> Site {
    let site = Site::new();
    write_services(&site.path(""));
    site.image("packages: [keepalived]");
    site.ok(&["bake"]);
    site
}

fn row((failure, role): (Failure, Role), result: [Measured; 3]) -> String {
    let cell = |m: Measured| format!("{:12.1} ({})", m.gap.as_secs_f64(), m.conflicts);
    let case = format!("{}, {role:?}", failure.name());
    format!("{case:28}{}", result.map(cell).concat())
}

/// Whether only `host` responded at `address` in the last two seconds.
fn holds(stage: &Stage, host: &str, address: Ipv4Addr) -> bool {
    let now = Instant::now();
    let recently = now - Duration::from_secs(2)..now;
    stage.prober.look(|h| h.holders(address, recently)) == [mac(host)]
}

fn wait_until_held(stage: &Stage, host: &str, address: Ipv4Addr) {
    let what = format!("{address} on {host}");
    stage.cluster.eventually(&what, 120, || {
        let is_held = holds(stage, host, address);
        is_held.then_some(()).ok_or("it is not there".into())
    });
}

/// Moves all addresses to a host with this role, and returns it.
fn gather(stage: &Stage, role: Role) -> &'static str {
    let sh = |script: &str| stage.cluster.sh(HOSTS[0], script);
    let leader = sh("docker node ls --format '{{.Hostname}} {{.ManagerStatus}}' | grep Leader");
    let hosts = HOSTS.into_iter();
    let fitting = hosts.filter(|host| leader.starts_with(host) == (role == Role::Leader));
    let held = |host: &str| [VIP, GLOBAL].map(|address| holds(stage, host, address));
    let host = fitting.max_by_key(|host| held(host)).unwrap();
    if held(host) != [true; 2] {
        let others = Vec::from_iter(HOSTS.into_iter().filter(|other| *other != host)).join(" ");
        let set = |availability: &str| {
            sh(&format!(
                "for node in {others}; do docker node update --availability {availability} $node; done"
            ))
        };
        set("drain");
        wait_until_held(stage, host, VIP);
        wait_until_held(stage, host, GLOBAL);
        set("active");
    }
    sh(&format!("within 120 runs {} 3", keepalived::SERVICE));
    keepalived::start(stage, host);
    for (_, address) in ADDRESSES {
        wait_until_held(stage, host, address);
    }
    host
}

fn measure(stage: &Stage, failure: Failure, role: Role) -> [Measured; 3] {
    let host = gather(stage, role);
    let services = [SERVICE, keepalived::SERVICE];
    let took = takeover(stage, failure, SERVICE, VIP, &services);
    assert_eq!(took.from, host, "the service moved before the failure");
    let since = Instant::now();
    let gaps = ADDRESSES.map(|(name, address)| {
        let limit = stage.cluster.patient(60);
        let responded = stage.prober.wait(name, limit, |history| {
            history.first_echo(address, since, |_| true)
        });
        let time = took.failed..responded;
        stage.prober.look(|history| history.silence(address, time))
    });
    failure.mend(&stage.cluster, host);
    // A returning host may still believe that it holds an address.
    sleep(Duration::from_secs(5));
    let result = [0, 1, 2].map(|index| {
        let time = took.failed..Instant::now();
        let conflicts = stage.prober.look(|h| h.doubles(ADDRESSES[index].1, time));
        Measured {
            gap: gaps[index],
            conflicts: conflicts.len(),
        }
    });
    println!("{}", row((failure, role), result));
    result
}
