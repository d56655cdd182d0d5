//! How much containers may use, when that is exhausted, and which container is at fault. No I/O.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use hive_inventory::kills::Cause;

const MIB: u64 = 1 << 20;
/// The period over which memory pressure is averaged.
const PRESSURE_WINDOW: Duration = Duration::from_secs(4);
/// Growth by this many per cent of the limit is noise.
const NOISE: usize = 2;

/// The memory settings of the slices, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Limits {
    /// `MemoryHigh` of the containers. Beyond it they are throttled, which gives the guard time to choose.
    pub high: u64,
    /// Their `MemoryMax`, at which the kernel chooses.
    pub max: u64,
    /// `MemoryMin` of `system.slice`. The rest of the reserve is for the kernel.
    pub protected: u64,
}

impl Limits {
    pub fn for_host(memory: u64) -> Self {
        let reserve = (320 * MIB + memory / 16).min(4096 * MIB).min(memory / 2);
        Self {
            high: memory - reserve,
            max: memory - reserve + reserve / 4,
            protected: reserve * 3 / 5,
        }
    }
}

/// All containers together. Memory is in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Slice {
    pub host_memory: u64,
    /// What the host has free or can reclaim, without the cache that is protected for its services.
    pub host_available: u64,
    /// Memory that cannot be reclaimed. The page cache is not part of it.
    pub memory: u64,
    pub memory_limit: u64,
    /// The total time for which some container waited for memory.
    pub stalled: Duration,
    pub processes: u64,
    pub process_limit: u64,
}

impl Slice {
    /// `pressure` is the share of recent time in which containers waited for memory. A busy page cache causes
    /// pressure too, so it counts only when little memory is left for the cache.
    pub fn shortage(&self, pressure: f64) -> Option<Cause> {
        let limit = self.memory_limit;
        let mut left = limit.saturating_sub(self.memory);
        // The host's own processes can exceed their reserve. Containers give way only if they are the larger part.
        if self.memory > self.host_memory / 2 {
            left = left.min(self.host_available);
        }
        let is_thrashing = pressure >= 0.6 && left < limit / 10;
        if left < (limit / 32).min(256 * MIB) || is_thrashing {
            return Some(Cause::Memory);
        }
        let limit = self.process_limit;
        (self.processes >= limit - limit / 20).then_some(Cause::Processes)
    }
}

/// Recent readings of a stall counter. The kernel's own average takes too long to decay after a kill.
#[derive(Default)]
pub(super) struct Pressure(VecDeque<(Duration, Duration)>);

impl Pressure {
    /// Returns the stalled share of the last [`PRESSURE_WINDOW`], or 0 until that has passed.
    pub fn update(&mut self, now: Duration, stalled: Duration) -> f64 {
        let is_old = |(time, _): &(Duration, Duration)| now - *time >= PRESSURE_WINDOW;
        self.0.push_back((now, stalled));
        while self.0.get(1).is_some_and(is_old) {
            self.0.pop_front();
        }
        let first = self.0.front().filter(|first| is_old(first));
        first.map_or(0.0, |(time, before)| {
            stalled
                .saturating_sub(*before)
                .div_duration_f64(now - *time)
        })
    }
}

/// How each container's use of one resource has grown, by container ID.
#[derive(Default)]
pub(super) struct Growth(BTreeMap<String, History>);

#[derive(Default)]
struct History {
    /// The current use, in per cent of the limit.
    level: usize,
    /// When each per cent was first reached.
    reached: Vec<Duration>,
}

impl Growth {
    pub fn update(&mut self, now: Duration, limit: u64, usage: &BTreeMap<String, u64>) {
        self.0.retain(|id, _| usage.contains_key(id));
        for (id, used) in usage {
            let history = self.0.entry(id.clone()).or_default();
            history.level = (used / (limit / 100).max(1)).min(200) as usize;
            let peak = history.reached.len().max(history.level);
            history.reached.resize(peak, now);
        }
    }

    /// The container that holds most, where each part counts for less the longer ago the container first reached it.
    /// A leak keeps reaching new peaks, while a database returns to those that it had before.
    pub fn offender(&self, now: Duration) -> Option<&str> {
        let weight = |since: &Duration| 1.0 / (10.0 + (now - *since).as_secs_f64()).sqrt();
        let score = |history: &History| {
            let held = &history.reached[..history.level.saturating_sub(NOISE)];
            (
                held.iter().map(weight).fold(0.0, |a, b| a + b),
                history.level,
            )
        };
        // Killing a container that holds nearly nothing would not help.
        let holders = self.0.iter().filter(|(_, history)| history.level > 0);
        let scores = holders.map(|(id, history)| (id.as_str(), score(history)));
        let worst = scores.max_by(|(_, a), (_, b)| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
        worst.map(|(id, _)| id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 3600;

    #[test]
    fn the_reserve_scales_with_the_host() {
        for (memory, reserve) in [(400, 200), (1536, 416), (16_384, 1344), (262_144, 4096)] {
            let limits = Limits::for_host(memory * MIB);
            assert_eq!(memory - limits.high / MIB, reserve);
            assert!(limits.high < limits.max && limits.max + limits.protected < memory * MIB);
        }
    }

    #[test]
    fn pressure_counts_only_when_little_is_left_for_the_page_cache() {
        let shortage = |memory: u64, available: u64, processes, pressure| {
            let slice = Slice {
                host_memory: 1400 * MIB,
                host_available: available * MIB,
                memory: memory * MIB,
                memory_limit: 1000 * MIB,
                stalled: Duration::ZERO,
                processes,
                process_limit: 1000,
            };
            slice.shortage(pressure)
        };
        assert_eq!(shortage(850, 200, 900, 1.0), None);
        assert_eq!(shortage(950, 100, 0, 0.3), None);
        assert_eq!(shortage(950, 100, 0, 0.7), Some(Cause::Memory));
        assert_eq!(shortage(980, 100, 0, 0.0), Some(Cause::Memory));
        assert_eq!(shortage(800, 10, 0, 0.0), Some(Cause::Memory));
        assert_eq!(shortage(300, 10, 0, 1.0), None, "a host process leaks");
        assert_eq!(shortage(0, 900, 960, 0.0), Some(Cause::Processes));
    }

    #[test]
    fn pressure_is_averaged_over_a_full_window() {
        let mut pressure = Pressure::default();
        let stalled = [0, 1, 2, 3, 4, 4, 4, 4, 4].map(Duration::from_secs);
        let readings = (0..).map(Duration::from_secs).zip(stalled);
        let shares = Vec::from_iter(readings.map(|(now, total)| pressure.update(now, total)));
        assert_eq!(shares, [0.0, 0.0, 0.0, 0.0, 1.0, 0.75, 0.5, 0.25, 0.0]);
    }

    /// The offender after readings of the time in seconds, and the per cent that `db` and `app` use.
    fn offender(readings: impl IntoIterator<Item = (u64, u64, u64)>) -> Option<String> {
        let (mut growth, mut now) = (Growth::default(), Duration::ZERO);
        for (second, db, app) in readings {
            now = Duration::from_secs(second);
            growth.update(now, 100, &[("db".into(), db), ("app".into(), app)].into());
        }
        growth.offender(now).map(str::to_owned)
    }

    #[test]
    fn the_container_that_grew_is_chosen_over_a_larger_one() {
        let fast = [(0, 60, 0), (300, 60, 0), (301, 60, 38)];
        assert_eq!(offender(fast).unwrap(), "app");
        let into_the_rest = (0..=10).map(|i| (i.min(1) * DAY + i * 60, 88, i));
        assert_eq!(offender(into_the_rest).unwrap(), "app");
        // The database has a daily peak, and a slightly higher one completes the shortage.
        let month = (0..=30).flat_map(|day| [(day * DAY, 30, day), (day * DAY + 60, 50, day + 15)]);
        let last = [(31 * DAY, 30, 46), (31 * DAY + 60, 52, 46)];
        assert_eq!(offender(month.chain(last)).unwrap(), "app");
        let leaking_database = [(0, 20, 50), (DAY, 48, 50)];
        assert_eq!(offender(leaking_database).unwrap(), "db");
    }

    /// A database that has long been stable, beside a container that leaks once a second. Returns the first
    /// container that is killed; the kernel kills the largest one when the slice reaches its hard limit.
    fn simulate_leak(seed: u64, has_history: bool, has_guard: bool) -> String {
        let mut random = fastrand::Rng::with_seed(seed);
        let host = random.u64(1024..=65_536) * MIB;
        let Limits { high, max, .. } = Limits::for_host(host);
        let database = high * random.u64(10..=85) / 100;
        let rate = high / random.u64(50..=1000);
        let mut growth = Growth::default();
        let mut usage = BTreeMap::from([("db".to_owned(), database)]);
        growth.update(Duration::ZERO, high, &usage);
        for second in 0.. {
            let now = Duration::from_secs(DAY + second);
            usage.insert("db".into(), database - random.u64(..high / 100));
            // Beyond `MemoryHigh` it is throttled.
            let is_throttled = usage.values().sum::<u64>() > high;
            *usage.entry("app".into()).or_default() += if is_throttled { MIB } else { rate };
            if !has_history {
                growth = Growth::default();
            }
            growth.update(now, high, &usage);
            let memory = usage.values().sum();
            let slice = Slice {
                host_memory: host,
                host_available: host - memory,
                memory,
                memory_limit: high,
                stalled: Duration::ZERO,
                processes: 2,
                process_limit: 1000,
            };
            if memory >= max {
                break;
            }
            // The page cache causes any pressure at any time.
            if slice.shortage(random.f64()).is_some() && has_guard {
                return growth.offender(now).unwrap().to_owned();
            }
        }
        usage.into_iter().max_by_key(|(_, used)| *used).unwrap().0
    }

    #[test]
    fn a_leak_is_killed_and_the_database_is_not_over_many_seeds() {
        let victims = |has_history, has_guard| {
            let seeds = 0..200;
            Vec::from_iter(
                seeds.filter(|seed| simulate_leak(*seed, has_history, has_guard) == "db"),
            )
        };
        assert_eq!(victims(true, true), [0; 0], "seeds that kill the database");
        assert!(!victims(false, true).is_empty(), "without history");
        assert!(!victims(true, false).is_empty(), "without the guard");
    }

    #[test]
    fn without_history_the_largest_is_chosen_and_an_empty_one_never() {
        assert_eq!(offender([(0, 60, 38)]).unwrap(), "db");
        assert_eq!(offender([(0, 1, 2)]).unwrap(), "app");
        assert_eq!(offender([(0, 0, 0)]), None);
    }
}
