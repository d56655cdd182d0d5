//! The delays after which the leader replaces a replica.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How long the lock of a rollout suspends replacement. A rollout takes a new lock for each host, so an older one
/// belongs to a run that has stopped, as when that host did not return.
pub const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(3600);

/// Since when each name has been in a set.
#[derive(Debug, Default)]
pub struct Since(BTreeMap<String, Instant>);

impl Since {
    /// Records the present members of the set.
    pub fn update(&mut self, names: BTreeSet<String>, now: Instant) {
        self.0.retain(|name, _| names.contains(name));
        for name in names {
            self.0.entry(name).or_insert(now);
        }
    }

    /// Starts the time of one name again at the next update.
    pub fn remove(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// The present members.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// How long a name has been a member; zero if it is none.
    pub fn elapsed(&self, name: &str, now: Instant) -> Duration {
        (self.0.get(name)).map_or(Duration::ZERO, |since| now - *since)
    }

    /// The names that have been members for at least `limit`.
    pub fn longer_than(&self, limit: Duration, now: Instant) -> BTreeSet<String> {
        let old = self.names().filter(|name| self.elapsed(name, now) >= limit);
        old.cloned().collect()
    }
}

/// The timers of one manager.
#[derive(Debug, Default)]
pub struct Timers {
    /// Unreachable hosts.
    pub absent: Since,
    /// Volumes with a replica that is not current.
    pub stale: Since,
    /// Those of them whose replica gets no resync. Only the leader knows them.
    pub failed: Since,
}

impl Timers {
    /// Records the unreachable hosts and the stale volumes.
    pub fn update(&mut self, absent: BTreeSet<String>, stale: BTreeSet<String>, now: Instant) {
        self.failed.0.retain(|name, _| stale.contains(name));
        self.absent.update(absent, now);
        self.stale.update(stale, now);
    }

    /// Starts all delays again, because the swarm has no quorum or the outage
    /// [suspends](crate::relocation::Outage::suspends_replacement) replacement. Afterwards a host may only be a little
    /// later than the others, and a resync of seconds would become a full one.
    pub fn restart(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::relocation::{Outage, Policy};

    /// The first minute in which host `b`, which is always absent, is overdue. `state` gives the other absent hosts, and
    /// whether there is maintenance.
    fn overdue_at(state: fn(u64) -> (&'static [&'static str], bool)) -> Option<u64> {
        let (mut timers, start) = (Timers::default(), Instant::now());
        (0..200).find(|&minute| {
            let now = start + Duration::from_secs(60 * minute);
            let (others, is_maintenance) = state(minute);
            let absent = others.iter().chain(&["b"]).map(|host| (*host).to_owned());
            timers.update(absent.collect(), BTreeSet::new(), now);
            let absent = &timers.absent;
            let missing = absent.names().map(|h| (h.clone(), absent.elapsed(h, now)));
            let outage = Outage {
                missing: missing.collect(),
                is_maintenance,
            };
            if outage.suspends_replacement() {
                timers.restart();
            }
            outage.overdue(&Policy::default()).is_some()
        })
    }

    #[test]
    fn the_delay_starts_again_after_maintenance_or_a_second_missing_host() {
        assert_eq!(overdue_at(|_| (&[], false)), Some(30));
        assert_eq!(overdue_at(|minute| (&[], minute < 40)), Some(70));
        let second = |minute| (if minute < 40 { &["c"][..] } else { &[] }, false);
        assert_eq!(overdue_at(second), Some(70));
        assert_eq!(overdue_at(|_| (&[], true)), None);
    }
}
