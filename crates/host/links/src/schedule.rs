//! When an address is announced.

use std::time::Duration;

/// Waits between announcements of an address, without end: at once, then 1, 2 and 4 seconds later,
/// since a switch that just saw a link come up may lose the first ones, then every minute, for
/// neighbours that were off or learnt something wrong.
///
/// Start a new one after the address was added and after each change of its link.
#[derive(Debug, Clone, Default)]
pub struct Schedule {
    told: usize,
}

/// The first waits, in seconds.
const FIRST: [u64; 4] = [0, 1, 2, 4];
/// Every later wait.
const LATER: Duration = Duration::from_secs(60);

impl Iterator for Schedule {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        let wait = FIRST.get(self.told).copied().map(Duration::from_secs);
        self.told = FIRST.len().min(self.told + 1);
        Some(wait.unwrap_or(LATER))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_announced_four_times_in_ten_seconds_and_then_every_minute() {
        let times = Schedule::default().scan(Duration::ZERO, |now, wait| {
            *now += wait;
            Some(now.as_secs())
        });
        let day: Vec<u64> = times.take_while(|time| *time < 24 * 3600).collect();
        let (burst, later) = day.split_at(day.partition_point(|time| *time < 10));
        assert_eq!((burst[0], burst.len()), (0, 4));
        assert!(burst.is_sorted_by(|a, b| a < b), "{burst:?}");
        assert_eq!(later.len(), 24 * 60 - 1);
    }
}
