//! When each volume gets its next reconcile pass.
//!
//! A reconciled volume gets one after a read of the records, which all volumes share. Reads may come several times a
//! second while volumes are created, so it skips those within [`min_interval`]. Other volumes follow their backoff.

use std::collections::BTreeMap;
use std::time::Duration;

use hive_volumes::backoff::Backoff;
use tokio::time::Instant;

use super::pass::Outcome;
use crate::swarm::Records;

/// The delay after a postponed pass.
const POSTPONEMENT: Duration = Duration::from_secs(5);

/// How much older than a retry its record may be. Many waiting volumes then share their reads.
const RETRY_RECORD_AGE: Duration = Duration::from_secs(2);

/// The least time between passes of a reconciled volume, which is shorter than the interval between periodic reads.
fn min_interval(volumes: usize) -> Duration {
    Duration::from_secs((volumes as u64 / 4).clamp(4, 12))
}

#[derive(Debug, Default)]
pub struct Schedule(BTreeMap<String, Entry>);

/// A pass that is due.
#[derive(Debug)]
pub struct Due {
    pub name: String,
    pub backoff: Backoff,
    /// How old the record may be.
    pub oldest: Instant,
}

#[derive(Debug)]
struct Entry {
    /// `None` means after the first read at `idle_until` or later.
    due: Option<Instant>,
    idle_until: Instant,
    /// How old the record of the next pass may be. `None` needs a new read.
    read: Option<Instant>,
    running: bool,
    /// A pass was requested during the running one, which may have observed the host already.
    again: bool,
    /// The version of the record that the last pass handled.
    version: Option<u64>,
    reconciled: bool,
    backoff: Backoff,
}

impl Schedule {
    /// Applies a read that started at `read`. New, changed and reconciled volumes become due, and removed ones are dropped.
    pub fn update(&mut self, records: &Records, read: Instant, now: Instant) {
        self.0
            .retain(|name, entry| entry.running || records.volumes.contains_key(name));
        for (name, record) in &records.volumes {
            let entry = self.0.entry(name.clone()).or_insert_with(|| Entry {
                due: None,
                idle_until: now,
                read: None,
                running: false,
                again: false,
                version: None,
                reconciled: false,
                backoff: Backoff::default(),
            });
            // A failed step may succeed with a new record. A running pass reads that itself, or waits for the next read.
            let changed = entry.version.is_some_and(|v| v != record.version);
            let is_idle = entry.due.is_none() && entry.idle_until <= now;
            if !entry.running && (changed || is_idle) {
                (entry.due, entry.read) = (Some(now), Some(read));
            }
        }
    }

    /// Makes a volume due now. Returns whether it is known.
    pub fn request(&mut self, name: &str, now: Instant) -> bool {
        let Some(entry) = self.0.get_mut(name) else {
            return false;
        };
        (entry.due, entry.read, entry.again) = (Some(now), None, entry.running);
        true
    }

    /// Returns the passes that are due, and marks them as running.
    pub fn start_due(&mut self, now: Instant) -> Vec<Due> {
        let due = self.0.iter_mut();
        let due =
            due.filter(|(_, entry)| !entry.running && entry.due.is_some_and(|due| due <= now));
        due.map(|(name, entry)| {
            entry.running = true;
            Due {
                name: name.clone(),
                backoff: entry.backoff.clone(),
                oldest: entry.read.take().unwrap_or(now),
            }
        })
        .collect()
    }

    pub fn finish(&mut self, name: &str, backoff: Backoff, outcome: &Outcome, now: Instant) {
        let interval = min_interval(self.0.len());
        let Some(entry) = self.0.get_mut(name) else {
            return;
        };
        (entry.running, entry.backoff, entry.idle_until) = (false, backoff, now + interval);
        let again = std::mem::take(&mut entry.again);
        let retry = match outcome {
            Outcome::Removed => {
                self.0.remove(name);
                return;
            }
            Outcome::Postponed => Some(POSTPONEMENT),
            Outcome::Finished { version, retry } => {
                (entry.version, entry.reconciled) = (Some(*version), retry.is_none());
                *retry
            }
        };
        entry.due = if again {
            Some(now)
        } else {
            entry.read = retry.map(|retry| now + retry - RETRY_RECORD_AGE.min(retry / 2));
            retry.map(|retry| now + retry)
        };
    }

    /// When the next pass is due, ignoring running ones.
    pub fn next(&self) -> Option<Instant> {
        let waiting = self.0.values().filter(|entry| !entry.running);
        waiting.filter_map(|entry| entry.due).min()
    }

    pub fn is_reconciled(&self) -> bool {
        self.0.values().all(|entry| entry.reconciled)
    }

    pub fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::sample;

    fn records(versions: &[(&str, u64)]) -> Records {
        let volumes = versions.iter().map(|(name, version)| {
            let mut record = sample::mesh(name, 1);
            record.version = *version;
            ((*name).to_owned(), record)
        });
        Records {
            volumes: volumes.collect(),
            unreadable: Vec::new(),
        }
    }

    fn reconciled(version: u64) -> Outcome {
        Outcome::Finished {
            version,
            retry: None,
        }
    }

    fn names(due: Vec<Due>) -> Vec<String> {
        due.into_iter().map(|pass| pass.name).collect()
    }

    #[test]
    fn one_read_serves_all_idle_volumes() {
        let (mut schedule, now) = (Schedule::default(), Instant::now());
        let all = records(&[("a", 1), ("b", 1), ("c", 1)]);
        schedule.update(&all, now, now);
        assert!(!schedule.is_reconciled());
        assert_eq!(names(schedule.start_due(now)), ["a", "b", "c"]);
        assert_eq!(names(schedule.start_due(now)), [""; 0]);
        schedule.finish("a", Backoff::default(), &reconciled(1), now);
        schedule.finish("b", Backoff::default(), &reconciled(1), now);
        let retry = Some(Duration::from_secs(5));
        let waits = Outcome::Finished { version: 1, retry };
        schedule.finish("c", Backoff::default(), &waits, now);
        let [read, later] = [3, 5].map(|s| now + Duration::from_secs(s));
        assert_eq!(schedule.next(), Some(later));
        assert_eq!(names(schedule.start_due(read)), [""; 0]);
        schedule.update(&all, read, read);
        assert_eq!(names(schedule.start_due(read)), [""; 0], "too soon");
        schedule.update(&all, read, later);
        let passes = schedule.start_due(later);
        let passes = passes.iter().map(|t| (t.name.as_str(), t.oldest));
        let passes: Vec<_> = passes.collect();
        assert_eq!(passes, [("a", read), ("b", read), ("c", read)]);
    }

    #[test]
    fn a_changed_record_or_a_request_makes_a_volume_due() {
        let (mut schedule, now) = (Schedule::default(), Instant::now());
        let read = now - Duration::from_secs(1);
        schedule.update(&records(&[("a", 1)]), read, now);
        schedule.start_due(now);
        assert!(schedule.request("a", now), "requested during a pass");
        schedule.finish("a", Backoff::default(), &reconciled(1), now);
        let pass = schedule.start_due(now).remove(0);
        assert_eq!(pass.oldest, now, "a request needs a new read");
        let retry = Some(Duration::from_secs(5));
        let waits = Outcome::Finished { version: 1, retry };
        schedule.finish("a", Backoff::default(), &waits, now);
        assert!(!schedule.is_reconciled());
        schedule.update(&records(&[("a", 1)]), read, now);
        assert_eq!(names(schedule.start_due(now)), [""; 0]);
        schedule.update(&records(&[("a", 2)]), read, now);
        assert_eq!(names(schedule.start_due(now)), ["a"]);
        assert!(!schedule.request("new", now));
    }

    #[test]
    fn many_reconciled_volumes_skip_more_reads() {
        let (mut schedule, now) = (Schedule::default(), Instant::now());
        let all = Vec::from_iter((0..200).map(|number| format!("v{number}")));
        let all = records(&Vec::from_iter(all.iter().map(|name| (name.as_str(), 1))));
        let passes = [0, 5, 10, 15].map(|seconds| {
            let time = now + Duration::from_secs(seconds);
            schedule.update(&all, time, time);
            let due = names(schedule.start_due(time));
            for name in &due {
                schedule.finish(name, Backoff::default(), &reconciled(1), time);
            }
            due.len()
        });
        assert_eq!(passes, [200, 0, 0, 200]);
    }

    #[test]
    fn a_removed_volume_gets_no_more_passes() {
        let (mut schedule, now) = (Schedule::default(), Instant::now());
        schedule.update(&records(&[("a", 1), ("b", 1)]), now, now);
        schedule.start_due(now);
        schedule.finish("a", Backoff::default(), &Outcome::Removed, now);
        schedule.finish("b", Backoff::default(), &Outcome::Postponed, now);
        schedule.update(&records(&[("b", 1)]), now, now);
        assert!(!schedule.contains("a") && schedule.contains("b"));
        assert_eq!(schedule.next(), Some(now + POSTPONEMENT));
        schedule.update(&records(&[]), now, now);
        assert_eq!(schedule.next(), None);
    }
}
