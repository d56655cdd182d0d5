//! The progress of resyncs, from successive reports of the hosts.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use crate::volumes::VolumesReport;

/// The period over which the rate is averaged.
const RATE_WINDOW: Duration = Duration::from_secs(60);
/// Between two progress lines of a resync. The hosts refresh their reports several times in it.
const LINE_INTERVAL: Duration = Duration::from_secs(30);
const MIB: f64 = (1 << 20) as f64;

/// Tracks resyncs while a command waits for them.
#[derive(Debug, Default)]
pub struct Resyncs {
    /// By volume and target host.
    targets: BTreeMap<(String, String), Target>,
    advanced: Option<Instant>,
}

#[derive(Debug)]
struct Target {
    /// The fewest out-of-sync bytes so far. A resync that keeps restarting does not get below them.
    lowest: u64,
    /// The out-of-sync bytes since the resync started, for at most about [`RATE_WINDOW`].
    samples: VecDeque<(Instant, u64)>,
    shown: Instant,
}

impl Resyncs {
    /// Records the reports, by short host name, and returns the progress lines that are due.
    pub fn observe<'a>(
        &mut self,
        now: Instant,
        reports: impl IntoIterator<Item = (&'a String, &'a VolumesReport)>,
    ) -> Vec<String> {
        let mut lines = Vec::new();
        for (host, report) in reports {
            // The next resync of a replica may be larger than one that has finished.
            (self.targets)
                .retain(|(volume, target), _| target != host || !is_up_to_date(report, volume));
            for (volume, left) in out_of_sync(report) {
                let key = (volume.clone(), host.clone());
                let target = self.targets.entry(key).or_insert_with(|| Target {
                    lowest: left,
                    samples: VecDeque::new(),
                    shown: now,
                });
                if left < target.lowest {
                    (target.lowest, self.advanced) = (left, Some(now));
                }
                if let Some(rate) = target.record(now, left)
                    && now - target.shown >= LINE_INTERVAL
                {
                    target.shown = now;
                    let progress = describe(left, rate);
                    lines.push(format!("volume {volume}: resyncing to {host}, {progress}"));
                }
            }
        }
        lines
    }

    /// When the timeout of a wait that began at `start` begins: then, or when a resync last advanced.
    ///
    /// Any volume counts, because a host pauses further resyncs until others have finished.
    pub fn timeout_start(&self, start: Instant) -> Instant {
        self.advanced.map_or(start, |advanced| advanced.max(start))
    }
}

impl Target {
    /// Returns the rate in bytes per second, once there are two samples.
    fn record(&mut self, now: Instant, left: u64) -> Option<f64> {
        if self.samples.back().is_some_and(|(_, last)| left > *last) {
            self.samples.clear();
        }
        while (self.samples.get(1)).is_some_and(|(time, _)| now - *time >= RATE_WINDOW) {
            self.samples.pop_front();
        }
        self.samples.push_back((now, left));
        let (time, before) = self.samples.front().filter(|(time, _)| *time < now)?;
        Some((before - left) as f64 / (now - *time).as_secs_f64())
    }
}

fn is_up_to_date(report: &VolumesReport, volume: &str) -> bool {
    let resource = (report.volumes.get(volume)).and_then(|volume| volume.resource.as_ref());
    resource.is_some_and(|resource| resource.is_up_to_date())
}

/// The bytes that each resync to the reporting host has left.
fn out_of_sync(report: &VolumesReport) -> impl Iterator<Item = (&String, u64)> {
    report.volumes.iter().filter_map(|(name, volume)| {
        let peers = volume.resource.as_ref()?.peers.values();
        let sources = peers.filter(|peer| peer.connection == "SyncTarget");
        Some((name, sources.map(|peer| peer.out_of_sync).min()?))
    })
}

fn describe(left: u64, rate: f64) -> String {
    let size = match left as f64 / MIB {
        mib if mib < 1024.0 => format!("{:.0} MiB", mib.ceil()),
        mib => format!("{:.1} GiB", mib / 1024.0),
    };
    if rate <= 0.0 {
        return format!("{size} left, paused or stalled");
    }
    let time = match (left as f64 / rate).ceil() as u64 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds.div_ceil(60)),
        seconds => format!("{:.1} h", seconds as f64 / 3600.0),
    };
    format!("{size} left at {:.1} MiB/s, about {time}", rate / MIB)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Observes `db` on `h1` every 10 s. Returns the lines, and the seconds at which the timeout begins.
    fn follow(connection: &str, mebibytes: impl IntoIterator<Item = u64>) -> (Vec<String>, u64) {
        let (start, host) = (Instant::now(), "h1".to_owned());
        let (mut resyncs, mut lines) = (Resyncs::default(), Vec::new());
        for (left, step) in mebibytes.into_iter().zip(0..) {
            let connection = if left == 0 { "Connected" } else { connection };
            let peer = json!({"connection": connection, "primary": true, "disk": "UpToDate", "out_of_sync": left << 20});
            let disk = if left == 0 {
                "UpToDate"
            } else {
                "Inconsistent"
            };
            let resource = json!({"primary": false, "disk": disk, "suspended": false, "quorum": true, "peers": {"h0": peer}});
            let volume = json!({"turn": 1, "birthmark": "b", "size": 1, "minor": 1, "file_system": "xfs", "part": "copy", "settled": true, "resource": resource});
            let report = json!({"version": 1, "volumes": {"db": volume}});
            let report: VolumesReport = serde_json::from_value(report).unwrap();
            let now = start + Duration::from_secs(10 * step);
            lines.extend(resyncs.observe(now, [(&host, &report)]));
        }
        (lines, (resyncs.timeout_start(start) - start).as_secs())
    }

    #[test]
    fn a_resync_of_seven_hours_keeps_postponing_the_timeout() {
        let (lines, timeout_start) = follow("SyncTarget", (1..=2560).rev().map(|n| n * 200));
        assert_eq!(timeout_start, 25_590);
        assert_eq!(lines.len(), 853);
        assert_eq!(
            [&lines[0], &lines[800], &lines[852]],
            [
                "volume db: resyncing to h1, 499.4 GiB left at 20.0 MiB/s, about 7.1 h",
                "volume db: resyncing to h1, 30.7 GiB left at 20.0 MiB/s, about 27 min",
                "volume db: resyncing to h1, 200 MiB left at 20.0 MiB/s, about 10 s",
            ]
        );
    }

    #[test]
    fn a_resync_that_stalls_stops_postponing_it() {
        let (lines, timeout_start) = follow("SyncTarget", [900].into_iter().chain([800; 9]));
        assert_eq!(timeout_start, 10);
        assert!(lines[2].ends_with("800 MiB left, paused or stalled"));
    }

    #[test]
    fn a_resync_that_keeps_restarting_stops_postponing_it() {
        let (lines, timeout_start) = follow("SyncTarget", [900, 800, 700].repeat(20));
        assert_eq!(timeout_start, 20);
        assert!(lines.iter().all(|line| line.contains("at 10.0 MiB/s")));
    }

    #[test]
    fn a_finished_resync_does_not_hide_the_progress_of_the_next() {
        assert_eq!(follow("SyncTarget", [9, 0, 0, 900, 800]).1, 40);
    }

    #[test]
    fn only_the_target_of_a_resync_counts() {
        for connection in ["SyncSource", "Verifying", "Trying"] {
            assert_eq!(follow(connection, (1..9).rev()), (Vec::new(), 0));
        }
    }
}
