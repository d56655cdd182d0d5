//! Detects a hung disk: DRBD has requests open to it, and none completes.

use std::time::{Duration, Instant};

use hive_inventory::volumes::Cause;

use crate::record::Record;
use crate::seen::proc_drbd::Activity;

/// Longer than the 28 s after which DRBD drops a hung peer, which also holds up local requests, and than the 30 s after
/// which the kernel retries a SCSI or NVMe command.
pub const TIMEOUT: Duration = Duration::from_secs(40);

/// How long a primary's disk must hang before the volume moves. `failover: slow` outlasts the failover of a SAN
/// controller, and the pause for a hypervisor's snapshot.
pub fn handover_timeout(is_slow: bool) -> Duration {
    match is_slow {
        true => Duration::from_secs(180),
        false => TIMEOUT,
    }
}

/// The error of a replica whose disk hangs.
pub fn message(record: &Record, host: &str) -> String {
    Cause::DiskHung.message(&format!(
        "{} on {host} has completed no request for over {} s; check `dmesg` and `dmsetup info` there",
        record.identity.backing(),
        TIMEOUT.as_secs()
    ))
}

/// The observations of one replica's disk.
#[derive(Debug, Clone, Copy, Default)]
pub struct Stall {
    /// The completion counter, and since when requests have been open without it changing.
    waiting: Option<(u64, Instant)>,
    is_stalled: bool,
}

impl Stall {
    /// Records an observation, and returns whether the disk hangs. That lasts until it completes a request.
    pub fn observe(&mut self, activity: &Activity, is_suspended: bool, now: Instant) -> bool {
        let completed = activity.completed;
        match self.waiting {
            _ if activity.open_requests == 0 => *self = Self::default(),
            Some((before, since)) if before == completed => {
                // Suspended requests wait for the fence, and not for the disk.
                let since = if is_suspended { now } else { since };
                self.waiting = Some((completed, since));
                self.is_stalled |= now - since >= TIMEOUT;
            }
            _ => (self.waiting, self.is_stalled) = (Some((completed, now)), false),
        }
        self.is_stalled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which the disk counts as hung, given its open requests, completions and suspension.
    fn stalled(state: impl Fn(u64) -> (u64, u64, bool)) -> Vec<u64> {
        let (mut stall, start) = (Stall::default(), Instant::now());
        let is_stalled = |second: &u64| {
            let (open_requests, completed, is_suspended) = state(*second);
            let activity = Activity {
                open_requests,
                completed,
                is_paused: false,
            };
            let now = start + Duration::from_secs(*second);
            stall.observe(&activity, is_suspended, now)
        };
        (0..=100).step_by(10).filter(is_stalled).collect()
    }

    #[test]
    fn an_idle_slow_or_suspended_disk_does_not_hang() {
        assert_eq!(stalled(|_| (0, 7, false)), [0; 0]);
        assert_eq!(stalled(|second| (9, second / 30, false)), [0; 0]);
        assert_eq!(stalled(|_| (9, 7, true)), [0; 0]);
    }

    #[test]
    fn a_stall_outlasts_a_disconnection_and_ends_with_progress() {
        let states = |second| (1, u64::from(second >= 80), second >= 50);
        assert_eq!(stalled(states), [40, 50, 60, 70]);
    }
}
