//! Watches a thin pool while a backup's snapshot exists. Each first write to the volume then takes a chunk, so fast
//! disks can fill the pool between two of `hived`'s reports.

use std::time::{Duration, Instant};

use hive_system::Program;

use crate::error::{Result, fail};

/// In hundredths of a percent. Beyond this, existing snapshots are given up.
pub(crate) const CRITICAL_USAGE: u32 = 9500;
const INTERVAL: Duration = Duration::from_secs(1);
/// For ending the archive, unmounting the snapshot and removing it.
const REMOVAL_TIME: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(30);

/// The used shares of a pool's metadata and data.
type Usage = [f64; 2];

pub(crate) struct PoolWatch {
    /// The name of the pool's device-mapper device.
    device: String,
    last: Option<(Instant, Usage)>,
}

impl PoolWatch {
    pub fn new(group: &str, pool: &str) -> Self {
        let [group, pool] = [group, pool].map(|name| name.replace('-', "--"));
        Self {
            device: format!("{group}-{pool}-tpool"),
            last: None,
        }
    }

    /// Fails if the snapshot must be removed. It may be called at any rate.
    pub fn check(&mut self) -> Result {
        if self.last.is_some_and(|(time, _)| time.elapsed() < INTERVAL) {
            return Ok(());
        }
        // A flush would commit the pool's metadata each time.
        let dmsetup = Program::new("dmsetup").args(["status", "--noflush", &self.device]);
        self.record(Instant::now(), &dmsetup.within(TIMEOUT).text()?)
    }

    fn record(&mut self, now: Instant, status: &str) -> Result {
        let Some(usage) = parse(status) else {
            fail!("thin pool {} reports {:?}", self.device, status.trim());
        };
        let critical = f64::from(CRITICAL_USAGE) / 10_000.0;
        if usage.iter().any(|used| *used > critical) {
            fail!("the thin pool is nearly full, so the snapshot was given up");
        }
        if let Some((time, before)) = self.last.replace((now, usage)) {
            let periods = REMOVAL_TIME.div_duration_f64(now - time);
            let fills = |(used, before): (&f64, f64)| used + (used - before) * periods >= 1.0;
            if usage.iter().zip(before).any(fills) {
                fail!(
                    "the thin pool would be full within {} s, so the snapshot was given up; \
                     back up when the volumes get fewer writes, or enlarge the pool",
                    REMOVAL_TIME.as_secs()
                );
            }
        }
        Ok(())
    }
}

/// Parses `START LENGTH thin-pool TRANSACTION USED/TOTAL USED/TOTAL ...`.
fn parse(status: &str) -> Option<Usage> {
    let mut shares = status.split_whitespace().skip(4).map(|blocks| {
        let (used, total) = blocks.split_once('/')?;
        Some(used.parse::<f64>().ok()? / total.parse::<f64>().ok()?)
    });
    Some([shares.next()??, shares.next()??])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second at which a pool is given up whose metadata and data start at `used` blocks of 10,000.
    fn given_up_at(used: [u64; 2], per_second: [u64; 2]) -> Option<u64> {
        let (mut watch, start) = (PoolWatch::new("vg", "pool"), Instant::now());
        (0..100).find(|second| {
            let [metadata, data] = [0, 1].map(|i| used[i] + per_second[i] * second);
            let status = format!(
                "0 2560000 thin-pool 7 {metadata}/10000 {data}/10000 - rw discard_passdown queue_if_no_space - 1024\n"
            );
            let now = start + Duration::from_secs(*second);
            watch.record(now, &status).is_err()
        })
    }

    #[test]
    fn a_snapshot_is_given_up_in_time_at_any_rate() {
        assert_eq!(given_up_at([100, 9400], [0, 0]), None);
        assert_eq!(given_up_at([100, 8800], [0, 20]), Some(36));
        // 95% would leave less than 3 s.
        assert_eq!(given_up_at([100, 5000], [0, 190]), Some(17));
        assert_eq!(given_up_at([5000, 100], [190, 0]), Some(17));
    }

    #[test]
    fn a_failed_pool_is_an_error() {
        let mut watch = PoolWatch::new("a-b", "pool");
        let result = watch.record(Instant::now(), "0 2560000 thin-pool Fail\n");
        assert_eq!(
            result.unwrap_err().to_string(),
            r#"thin pool a--b-pool-tpool reports "0 2560000 thin-pool Fail""#
        );
    }
}
