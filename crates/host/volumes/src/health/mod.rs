//! What a host does about faults that leave it running: failed and hung disks, dead file systems, a hung Docker.
//!
//! | Module | Decides |
//! |---|---|
//! | [`takeover`] | When a DRBD 8.4 volume leaves a host that is still connected |
//! | [`recovery`] | How that host cleans up and gets its replica back |
//! | [`stall`] | Whether a disk hangs |
//! | [`background`] | Which resyncs and verifies run now |
//! | [`findings`] | What the operator should know although the volume works |

pub mod background;
pub mod findings;
pub mod recovery;
pub mod stall;
pub mod takeover;

use std::time::Duration;

/// How often something may be repeated automatically.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    /// The number of times.
    pub count: usize,
    /// Within this period.
    pub period: Duration,
}

const HOUR: Duration = Duration::from_secs(3600);

impl Limit {
    /// Reboots after a takeover.
    pub const REBOOTS: Self = Self {
        count: 3,
        period: HOUR,
    };
    /// Remounts of one volume's dead file system.
    pub const REMOUNTS: Self = Self {
        count: 3,
        period: HOUR,
    };
    /// Failures of one replica's disk, after which it is no longer resynced.
    pub const DISK_FAILURES: Self = Self {
        count: 3,
        period: HOUR.saturating_mul(24),
    };

    /// How many of `times` are within the period before `now`. All are seconds on one clock.
    pub fn recent(self, times: &[u64], now: u64) -> usize {
        let is_recent = |time: &&u64| now.abs_diff(**time) < self.period.as_secs();
        times.iter().filter(is_recent).count()
    }

    /// Whether the limit is used up.
    pub fn is_reached(self, times: &[u64], now: u64) -> bool {
        self.recent(times, now) >= self.count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_counts_one_period_also_after_the_clock_was_set_back() {
        let times = [10_000, 11_000, 12_000];
        assert!(Limit::REBOOTS.is_reached(&times, 13_599));
        assert!(!Limit::REBOOTS.is_reached(&times, 13_600));
        assert!(Limit::REBOOTS.is_reached(&times, 9_000));
        assert_eq!(Limit::REBOOTS.recent(&times, 0), 0);
    }
}
