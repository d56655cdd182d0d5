//! What has been sent, so that each problem causes one alert per interval and one resolution whichever host sends them. No I/O.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::rules::Problem;

/// A resolved entry is kept this long, to override the copy of a host that was down.
const RETENTION_SECONDS: i64 = 30 * 24 * 3600;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub problem: Problem,
    pub firing: bool,
    /// Unix time, but always later than the entry that it replaces.
    pub version: i64,
    /// When it was sent. That differs from `version` after a clock was ahead. Releases up to 0.4 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<i64>,
}

/// Decides when an open alert is sent again.
#[derive(Debug, Clone, Copy)]
pub struct Repeat {
    pub now: i64,
    pub seconds: u64,
}

impl Repeat {
    fn is_due(self, entry: &Entry) -> bool {
        entry.firing && self.now.abs_diff(entry.time.unwrap_or(entry.version)) >= self.seconds
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ledger {
    /// The sender is the first responding host from this position on. A host that cannot deliver advances it.
    pub first: usize,
    /// By channel and problem.
    pub sent: BTreeMap<String, BTreeMap<String, Entry>>,
}

impl Ledger {
    pub fn merge(&mut self, other: Self, now: i64) {
        self.first = self.first.max(other.first);
        for (channel, entries) in other.sent {
            let ours = self.sent.entry(channel).or_default();
            for (key, entry) in entries {
                let rank = |entry: &Entry| (entry.version, entry.firing);
                if ours.get(&key).is_none_or(|own| rank(own) < rank(&entry)) {
                    ours.insert(key, entry);
                }
            }
        }
        for entries in self.sent.values_mut() {
            entries.retain(|_, entry| entry.firing || now - entry.version < RETENTION_SECONDS);
        }
    }

    /// Lets each of `members` count what `group` has as sent, and `group` what all of them have.
    /// Release 0.2 knows only the group of all mail recipients.
    pub fn share(&mut self, group: &str, members: &[String], now: i64) {
        let entries = |ledger: &Self, channel: &str| ledger.sent.get(channel).cloned();
        let only = |channel: &str, entries: Option<_>| Self {
            first: 0,
            sent: BTreeMap::from_iter(entries.map(|entries| (channel.to_owned(), entries))),
        };
        for member in members {
            self.merge(only(member, entries(self, group)), now);
        }
        let mut common = members.first().and_then(|member| entries(self, member));
        if let Some(common) = &mut common {
            common.retain(|key, entry| members.iter().all(|m| self.has(m, key, entry.firing)));
            // The oldest, so that a reminder to one member does not count for the others.
            for (key, entry) in common.iter_mut() {
                let all = members.iter().filter_map(|member| self.entry(member, key));
                if let Some(oldest) = all.min_by_key(|entry| entry.version) {
                    entry.clone_from(oldest);
                }
            }
        }
        self.merge(only(group, common), now);
    }

    /// Whether the channel's last message about a problem has this state. No message counts as resolved.
    pub fn has(&self, channel: &str, key: &str, firing: bool) -> bool {
        self.firing(channel).any(|(sent, _)| sent == key) == firing
    }

    /// Like [`Self::has`], and no reminder is due.
    pub fn is_current(&self, channel: &str, key: &str, firing: bool, repeat: Repeat) -> bool {
        self.has(channel, key, firing)
            && !self.entry(channel, key).is_some_and(|it| repeat.is_due(it))
    }

    fn entry(&self, channel: &str, key: &str) -> Option<&Entry> {
        self.sent.get(channel)?.get(key)
    }

    pub fn firing(&self, channel: &str) -> impl Iterator<Item = (&String, &Problem)> {
        let entries = self.sent.get(channel).into_iter().flatten();
        entries.filter_map(|(key, entry)| entry.firing.then_some((key, &entry.problem)))
    }

    /// The messages that would bring a channel up to date, each with its key and whether it fires.
    /// A problem whose samples are missing, as when their host is down, is resolved only if `is_visible`.
    pub fn changes(
        &self,
        channel: &str,
        problems: &BTreeMap<String, Problem>,
        is_visible: impl Fn(&Problem) -> bool,
        repeat: Repeat,
    ) -> Vec<(String, Problem, bool)> {
        let present = problems.iter().map(|(key, problem)| (key, problem, true));
        let absent = (self
            .firing(channel)
            .filter(|(key, _)| !problems.contains_key(*key)))
        .map(|(key, problem)| (key, problem, !is_visible(problem)));
        present
            .chain(absent)
            .filter(|(key, _, firing)| !self.is_current(channel, key, *firing, repeat))
            .map(|(key, problem, firing)| (key.clone(), problem.clone(), firing))
            .collect()
    }

    pub fn record(&mut self, channel: &str, key: String, problem: Problem, firing: bool, now: i64) {
        let entries = self.sent.entry(channel.to_owned()).or_default();
        let version = entries.get(&key).map_or(now, |e| now.max(e.version + 1));
        entries.insert(
            key,
            Entry {
                problem,
                firing,
                version,
                time: Some(now),
            },
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 24 * 3600;

    fn daily(now: i64) -> Repeat {
        let seconds = DAY.unsigned_abs();
        Repeat { now, seconds }
    }

    #[test]
    fn each_recipient_is_reminded_once_a_day_whatever_the_clock_did() {
        let problems = BTreeMap::from([("old".to_owned(), Problem::default())]);
        let (mut ledger, members) = (Ledger::default(), ["a".to_owned(), "b".to_owned()]);
        let mut messages = |problems: &_, now| {
            let mut count = 0;
            for member in &members {
                for (key, problem, firing) in
                    ledger.changes(member, problems, |_| false, daily(now))
                {
                    assert!(firing);
                    ledger.record(member, key, problem, firing, now);
                    ledger.share("mail", &members, now);
                    count += 1;
                }
            }
            count
        };
        let days = [
            0,
            DAY - 1,
            DAY,
            DAY + 1,
            400 * DAY,
            2 * DAY,
            2 * DAY + 1,
            3 * DAY,
        ];
        assert_eq!(
            days.map(|now| messages(&problems, now)),
            [2, 0, 2, 0, 2, 2, 0, 2]
        );
        // Its host is down, so it stays open.
        assert_eq!(messages(&BTreeMap::new(), 4 * DAY), 2);
    }

    #[test]
    fn another_sender_neither_repeats_nor_forgets_a_problem() {
        let problems = BTreeMap::from([("down".to_owned(), Problem::default())]);
        let send = |ledger: &mut Ledger, problems: &_, visible, now| {
            let changes = ledger.changes("webhook", problems, |_| visible, daily(now));
            let sent = Vec::from_iter(changes.iter().map(|(_, _, firing)| *firing));
            for (key, problem, firing) in changes {
                ledger.record("webhook", key, problem, firing, now);
            }
            sent
        };
        let (mut first, mut second) = (Ledger::default(), Ledger::default());
        assert_eq!(send(&mut first, &problems, true, 1000), [true]);
        second.merge(first.clone(), 900);
        assert!(send(&mut second, &problems, true, 900).is_empty());
        assert!(send(&mut second, &BTreeMap::new(), false, 900).is_empty());
        // The second host's clock is behind.
        assert_eq!(send(&mut second, &BTreeMap::new(), true, 900), [false]);
        first.merge(second, 1000);
        assert!(send(&mut first, &BTreeMap::new(), true, 1000).is_empty());
        assert_eq!(
            first
                .changes("mail", &problems, |_| true, daily(1000))
                .len(),
            1
        );
    }

    #[test]
    fn recipients_continue_a_ledger_of_release_0_2_and_keep_it_current() {
        let old = r#"{"first":0,"sent":{"mail":{"down":{"firing":true,"version":10,
            "problem":{"alert":"HiveHostDown","subject":"a","summary":"host a is down","series":[]}}}}}"#;
        let mut ledger: Ledger = serde_json::from_str(old).unwrap();
        let mut firing_after = |resolved: Option<&str>| {
            if let Some(channel) = resolved {
                ledger.record(channel, "down".into(), Problem::default(), false, 20);
            }
            ledger.share("mail", &["a".into(), "b".into()], 20);
            ["mail", "a", "b"].map(|channel| ledger.has(channel, "down", true))
        };
        assert_eq!(firing_after(None), [true, true, true]);
        assert_eq!(firing_after(Some("a")), [true, false, true]);
        assert_eq!(firing_after(Some("b")), [false, false, false]);
    }
}
