//! Runs the guard's policy against leaks, deployments and builds, with the kernel's throttling.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;

use super::policy::{Limits, Shortage, Slice, Trend};
use super::ranking::{Ranking, Reason, Workload};

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
const HOUR: u64 = 3600;
const DAY: u64 = 24 * HOUR;

/// A safeguard that is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Defect {
    /// History is kept by container ID.
    NoServiceHistory,
    /// Limits and reservations are ignored.
    NoClasses,
    /// Builds count as services.
    NoBatch,
    /// `MemoryHigh` is a quarter of the reserve below `MemoryMax`, whatever the host's size.
    NarrowThrottle,
    /// A shortage on the host always counts against containers.
    NoTrend,
}

/// A service that restarts when it is killed.
#[derive(Clone)]
struct Service {
    workload: Workload,
    /// It grows by `rate` bytes a second until it has `size`.
    size: u64,
    rate: f64,
    starts: u32,
}

struct Host {
    random: Rng,
    defect: Option<Defect>,
    memory: u64,
    limits: Limits,
    /// What the host's own processes use beyond their reserve.
    excess: u64,
    has_busy_cache: bool,
    services: BTreeMap<&'static str, Service>,
    now: u64,
    ranking: Ranking,
    trend: Trend,
    /// The victims, with `None` if the kernel chose.
    kills: Vec<(&'static str, Option<Reason>)>,
}

impl Host {
    /// It has from 2 to 512 GiB.
    fn new(seed: u64, defect: Option<Defect>) -> Self {
        let mut random = Rng::with_seed(seed);
        let memory = (2.0 * 256_f64.powf(random.f64()) * GIB as f64) as u64;
        let mut limits = Limits::for_host(memory);
        if defect == Some(Defect::NarrowThrottle) {
            limits.high = limits.max - (memory - limits.max) / 3;
        }
        let mut host = Self {
            random,
            defect,
            memory,
            limits,
            excess: 0,
            has_busy_cache: seed.is_multiple_of(2),
            services: BTreeMap::new(),
            now: 0,
            ranking: Ranking::default(),
            trend: Trend::default(),
            kills: Vec::new(),
        };
        host.step(1);
        host
    }

    fn percent(&self, percent: u64) -> u64 {
        self.limits.high / 100 * percent
    }

    /// Starts a service that reaches `percent` of the limit in `seconds`. `db` has a volume.
    fn start(&mut self, name: &'static str, percent: u64, seconds: u64) -> &mut Workload {
        let size = self.percent(percent);
        let service = Service {
            workload: Workload {
                owner: name.into(),
                has_volume: name == "db",
                is_batch: name == "build" && self.defect != Some(Defect::NoBatch),
                ..Workload::default()
            },
            size,
            rate: size as f64 / seconds as f64,
            starts: 0,
        };
        &mut self
            .services
            .entry(name)
            .insert_entry(service)
            .into_mut()
            .workload
    }

    fn restart(&mut self, name: &'static str) {
        let service = self.services.get_mut(name).unwrap();
        (service.starts, service.workload.used) = (service.starts + 1, 0);
        if name == "build" {
            self.services.remove(name);
        }
    }

    fn used(&self) -> u64 {
        self.services
            .values()
            .map(|service| service.workload.used)
            .sum()
    }

    /// The bytes a second that a process can allocate. Above `MemoryHigh`, the kernel pauses it after each 256 KiB for
    /// 64 s times the square of the relative excess, and skips pauses of up to 10 ms.
    fn throttle(&self) -> f64 {
        let excess = self.used().saturating_sub(self.limits.high) as f64 / self.limits.high as f64;
        match 64.0 * excess * excess {
            pause if pause > 0.01 => 262_144.0 / pause,
            _ => f64::MAX,
        }
    }

    /// Lets `seconds` pass, and runs the guard's check.
    fn step(&mut self, seconds: u64) {
        const SLICES: u32 = 100;
        let is_fast =
            |service: &Service| service.rate * seconds as f64 > self.limits.high as f64 / 500.0;
        let slices = if self.services.values().any(is_fast) {
            SLICES
        } else {
            1
        };
        for _ in 0..slices {
            let throttle = self.throttle();
            for service in self.services.values_mut() {
                let grown = service.rate.min(throttle) * seconds as f64 / f64::from(slices);
                service.workload.used = (service.workload.used + grown as u64).min(service.size);
            }
            if self.used() >= self.limits.max {
                let largest = self
                    .services
                    .iter()
                    .max_by_key(|(_, service)| service.workload.used);
                let name = *largest.unwrap().0;
                self.kills.push((name, None));
                self.restart(name);
            }
        }
        self.now += seconds;
        self.check();
    }

    fn check(&mut self) {
        let now = Duration::from_secs(self.now);
        let workloads = self.services.iter().map(|(name, service)| {
            let (id, mut workload) = (
                format!("{name}.{}", service.starts),
                service.workload.clone(),
            );
            match self.defect {
                Some(Defect::NoServiceHistory) => workload.owner.clone_from(&id),
                Some(Defect::NoClasses) => (workload.limit, workload.reservation) = (None, 0),
                _ => {}
            }
            (id, workload)
        });
        self.ranking
            .update(now, self.limits.high, workloads.collect());
        let slice = Slice {
            host_memory: self.memory,
            host_available: self.limits.max.saturating_sub(self.used() + self.excess),
            memory: self.used(),
            memory_limit: self.limits.high,
            stalled: Duration::ZERO,
            processes: 2,
            process_limit: 1000,
        };
        let is_host_growing =
            self.trend.update(now, &slice) && self.defect != Some(Defect::NoTrend);
        // A busy page cache causes any pressure at any time.
        let pressure = self.random.f64() * f64::from(self.has_busy_cache);
        if let Some(shortage) = slice.shortage(pressure, is_host_growing)
            && let Some((id, reason)) = self.ranking.choose(shortage == Shortage::HostMemory)
        {
            let name = *self
                .services
                .keys()
                .find(|name| id.starts_with(*name))
                .unwrap();
            self.kills.push((name, Some(reason)));
            self.restart(name);
        }
    }

    /// Runs for `seconds` in steps of `step`, or until there are `kills` kills.
    fn run(&mut self, seconds: u64, step: u64, kills: usize) {
        let end = self.now + seconds;
        while self.now < end && self.kills.len() < kills {
            self.step(step);
        }
    }

    fn victims(&self) -> Vec<&'static str> {
        self.kills.iter().map(|(name, _)| *name).collect()
    }
}

/// Returns whether the guard acted correctly.
type Scenario = fn(&mut Host) -> bool;

/// Up to 4 GiB a second, in a restart loop, beside a database and a small service.
fn fast_leak(host: &mut Host) -> bool {
    let size = host.random.u64(10..=85);
    host.start("db", size, 600);
    host.start("proxy", 1, 10);
    host.run(DAY, 600, 1);
    let shortest = (2 * host.limits.high / (4 * GIB)).max(20);
    let seconds = host.random.u64(shortest..=shortest + 200);
    host.start("app", 200, seconds);
    host.run(HOUR, 1, 5);
    host.victims() == ["app"; 5]
}

/// A leak of a month, and a database that was redeployed up to a week ago, or is now.
fn slow_leak(host: &mut Host) -> bool {
    let size = host.random.u64(40..=80);
    host.start("db", size, 600);
    host.start("app", 100 - size, 30 * DAY);
    let before = host.random.choice([0, HOUR, DAY, 7 * DAY]).unwrap();
    host.run(20 * DAY - before, HOUR, 1);
    host.restart("db");
    host.run(before, HOUR, 1);
    // The leak goes on while the database is down, so its return exhausts the memory.
    host.services.get_mut("app").unwrap().rate *= 1.0 + f64::from(host.random.bool());
    host.restart("db");
    host.services.get_mut("db").unwrap().size = 0;
    host.run(12 * DAY, HOUR, 1);
    host.restart("db");
    host.services.get_mut("db").unwrap().size = host.percent(size);
    host.run(900, 2, 1);
    host.victims() == ["app"]
}

/// A database with a limit or a reservation fails over to a host on which another container holds most of the memory.
fn failover_with_limit(host: &mut Host) -> bool {
    host.start("app", 55, 60);
    host.run(300, 10, 1);
    let (bound, has_limit) = (host.percent(50), host.random.bool());
    let db = host.start("db", 48, 60);
    match has_limit {
        true => db.limit = Some(bound),
        false => db.reservation = bound,
    }
    host.run(120, 1, 1);
    host.victims() == ["app"]
}

/// The same without either. The guard cannot know that the database's size is finite, but it tries the other once.
fn failover_without_limit(host: &mut Host) -> bool {
    host.start("app", 55, 60);
    host.run(DAY, 600, 1);
    host.start("db", 48, 60);
    host.run(600, 1, 3);
    host.victims().contains(&"app")
}

/// A build beside a database that is still warming up.
fn build(host: &mut Host) -> bool {
    let size = host.random.u64(50..=90);
    host.start("build", 105 - size, 60);
    host.run(600, 10, 1);
    host.start("db", size, 120);
    host.run(200, 1, 2);
    host.kills == [("build", Some(Reason::Batch))]
}

/// One of the host's own processes, such as e2fsck, takes what a stable database has left.
fn host_process(host: &mut Host) -> bool {
    host.start("db", 70, 600);
    host.run(DAY, 600, 1);
    for _ in 0..100 {
        host.excess += host.percent(1) / 2;
        host.step(1);
    }
    host.kills.is_empty()
}

const SCENARIOS: [(&str, Scenario); 6] = [
    ("fast leak", fast_leak),
    ("slow leak", slow_leak),
    ("failover with a limit", failover_with_limit),
    ("failover without a limit", failover_without_limit),
    ("build", build),
    ("host process", host_process),
];

fn first_failure(scenario: Scenario, defect: Option<Defect>) -> Option<String> {
    let seeds = std::env::var("HIVE_SEEDS").map_or(40, |seeds| seeds.parse().unwrap());
    (0..seeds).find_map(|seed| {
        let mut host = Host::new(seed, defect);
        let (is_correct, size) = (scenario(&mut host), host.memory / MIB);
        (!is_correct).then(|| format!("seed {seed}, {size} MiB: {:?}", host.kills))
    })
}

#[test]
fn the_guard_kills_the_right_workload_on_hosts_of_any_size() {
    let failures = SCENARIOS
        .iter()
        .filter_map(|(name, scenario)| Some((name, first_failure(*scenario, None)?)));
    assert_eq!(Vec::from_iter(failures), []);
}

#[test]
fn the_removal_of_each_safeguard_is_detected() {
    let defects: [(Defect, Scenario); 6] = [
        (Defect::NarrowThrottle, fast_leak),
        (Defect::NoServiceHistory, slow_leak),
        (Defect::NoServiceHistory, failover_without_limit),
        (Defect::NoClasses, failover_with_limit),
        (Defect::NoBatch, build),
        (Defect::NoTrend, host_process),
    ];
    for (defect, scenario) in defects {
        assert!(
            first_failure(scenario, Some(defect)).is_some(),
            "{defect:?}"
        );
    }
}

#[test]
fn a_small_container_is_chosen_on_a_large_host() {
    let mut ranking = Ranking::default();
    for (day, leaked) in [(0, 0), (1, 0), (9, GIB)] {
        let workload = |index: u64| Workload {
            owner: index.to_string(),
            used: 2 * GIB + if index == 7 { leaked } else { index },
            ..Workload::default()
        };
        let workloads = (0..240).map(|index| (index.to_string(), workload(index)));
        ranking.update(
            Duration::from_secs(day * DAY),
            490 * GIB,
            workloads.collect(),
        );
    }
    assert_eq!(ranking.choose(false), Some(("7".into(), Reason::Growth)));
}
