//! How much containers may use, and when that is exhausted. No I/O.

use std::collections::VecDeque;
use std::time::Duration;

const MIB: u64 = 1 << 20;
/// The period over which memory pressure is averaged.
const PRESSURE_WINDOW: Duration = Duration::from_secs(4);
/// The period over which the growth of the host and of the containers is compared.
const TREND_WINDOW: Duration = Duration::from_secs(600);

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
        let max = memory - reserve + reserve / 4;
        Self {
            // The kernel throttles by the relative excess, and not at all below 1.25%.
            high: (memory - reserve).min(max / 100 * 97),
            max,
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
    pub fn shortage(&self, pressure: f64, is_host_growing: bool) -> Option<Shortage> {
        let limit = self.memory_limit;
        let is_short =
            |left: u64| left < (limit / 32).min(256 * MIB) || pressure >= 0.6 && left < limit / 10;
        if is_short(limit.saturating_sub(self.memory)) {
            return Some(Shortage::Memory);
        }
        let limit = self.process_limit;
        if self.processes >= limit - limit / 20 {
            return Some(Shortage::Processes);
        }
        // The host's own processes can exceed their reserve.
        let are_containers_the_cause = self.memory > self.host_memory / 2 && !is_host_growing;
        is_short(self.host_available).then_some(match are_containers_the_cause {
            true => Shortage::Memory,
            false => Shortage::HostMemory,
        })
    }
}

/// What is exhausted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shortage {
    Memory,
    /// The host's own processes have caused it, so killing a service would only feed them.
    HostMemory,
    Processes,
}

/// Recent readings of the memory of the host's own processes and of the containers.
#[derive(Default)]
pub(super) struct Trend(VecDeque<(Duration, u64, u64)>);

impl Trend {
    /// Returns whether the host's own processes have grown more than the containers during the last [`TREND_WINDOW`].
    pub fn update(&mut self, now: Duration, slice: &Slice) -> bool {
        let own = (slice.host_memory).saturating_sub(slice.host_available + slice.memory);
        self.0.push_back((now, own, slice.memory));
        self.0.retain(|(time, ..)| now - *time <= TREND_WINDOW);
        let (_, own_before, containers_before) = self.0[0];
        let noise = slice.host_memory / 100;
        own.saturating_sub(own_before) > slice.memory.saturating_sub(containers_before) + noise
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_scales_with_the_host() {
        for (memory, reserve) in [(400, 200), (1536, 416), (16_384, 1344), (262_144, 4096)] {
            let limits = Limits::for_host(memory * MIB);
            assert_eq!(memory - limits.max / MIB, reserve * 3 / 4);
            assert!(
                limits.high <= (memory - reserve) * MIB && limits.high <= limits.max / 100 * 97
            );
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
            slice.shortage(pressure, false)
        };
        assert_eq!(shortage(850, 200, 900, 1.0), None);
        assert_eq!(shortage(950, 100, 0, 0.3), None);
        assert_eq!(shortage(950, 100, 0, 0.7), Some(Shortage::Memory));
        assert_eq!(shortage(980, 100, 0, 0.0), Some(Shortage::Memory));
        assert_eq!(shortage(800, 10, 0, 0.0), Some(Shortage::Memory));
        assert_eq!(shortage(300, 10, 0, 1.0), Some(Shortage::HostMemory));
        assert_eq!(shortage(0, 900, 960, 0.0), Some(Shortage::Processes));
    }

    #[test]
    fn pressure_is_averaged_over_a_full_window() {
        let mut pressure = Pressure::default();
        let stalled = [0, 1, 2, 3, 4, 4, 4, 4, 4].map(Duration::from_secs);
        let readings = (0..).map(Duration::from_secs).zip(stalled);
        let shares = Vec::from_iter(readings.map(|(now, total)| pressure.update(now, total)));
        assert_eq!(shares, [0.0, 0.0, 0.0, 0.0, 1.0, 0.75, 0.5, 0.25, 0.0]);
    }
}
