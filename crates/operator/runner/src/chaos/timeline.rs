//! What was observed in a round, and the rules that it must obey. Times are seconds on the hosts' clock.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// A probe without a success for this long is down.
const SILENCE: f64 = 8.0;
/// Reports arrive late, and a resumed VM keeps an address until its next renewal.
const TOLERATED_OVERLAP: f64 = 3.0;
/// The prefix of the probes that come from the swarm's state, and not from requests.
pub const SERVICE: &str = "service ";
/// For a host that logs in a loop.
const MAX_ACTIONS: usize = 500;

/// A line of `agent.py`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Message {
    /// The volume acknowledged this value of its counter, which is one more than the value that it had.
    Wrote(String, u64),
    /// The host has this virtual IP.
    Holds(String),
    /// An event from the journal.
    Logged(String),
    /// The ID of the current boot.
    Booted(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    /// A command of the test.
    Step,
    /// What a host logged.
    Action,
    /// What `hive status` reported during an outage.
    Status,
    Violation,
}

#[derive(Debug, Serialize)]
pub struct Event {
    pub seconds: f64,
    pub source: Source,
    pub text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Span {
    pub from: f64,
    pub to: f64,
}

impl Span {
    pub fn seconds(self) -> f64 {
        self.to - self.from
    }

    pub fn contains(self, time: f64) -> bool {
        (self.from..=self.to).contains(&time)
    }
}

#[derive(Debug, Default, Serialize)]
pub struct Timeline {
    pub name: String,
    pub seconds: f64,
    pub events: Vec<Event>,
    /// When each probe was up.
    pub probes: BTreeMap<String, Vec<Span>>,
    /// When each probe failed after the first step. Only scripts report failures.
    #[serde(skip)]
    pub failures: BTreeMap<String, Vec<f64>>,
    /// The longest time between two successes of each probe, after the first step.
    #[serde(skip)]
    pub longest_gaps: BTreeMap<String, Span>,
    /// When the swarm reported a service without a running task.
    #[serde(skip)]
    absences: BTreeMap<String, Vec<f64>>,
    /// The host that acknowledged each value, by volume and value.
    #[serde(skip)]
    writes: BTreeMap<(String, u64), String>,
    /// The last uninterrupted reports, by address and host.
    #[serde(skip)]
    holders: BTreeMap<(String, String), Span>,
    /// The boot IDs of each host.
    #[serde(skip)]
    boots: BTreeMap<String, BTreeSet<String>>,
}

impl Timeline {
    pub fn named(name: &str) -> Self {
        Self {
            name: name.into(),
            ..Self::default()
        }
    }

    pub fn texts(&self, source: Source) -> impl Iterator<Item = &str> {
        self.events
            .iter()
            .filter(move |event| event.source == source)
            .map(|event| event.text.as_str())
    }

    pub fn note(&mut self, source: Source, text: String) {
        let is_dropped = match source {
            Source::Violation => self.texts(source).any(|known| known == text),
            _ => self.texts(source).count() >= MAX_ACTIONS,
        };
        if !is_dropped {
            self.events.push(Event {
                seconds: self.seconds,
                source,
                text,
            });
        }
    }

    /// Ignores a probe that is not in [`Self::probes`].
    pub fn succeed(&mut self, probe: &str) {
        let has_started = self.texts(Source::Step).next().is_some();
        let (Some(spans), now) = (self.probes.get_mut(probe), self.seconds) else {
            return;
        };
        if let Some(last) = spans.last().filter(|_| has_started) {
            let gap = Span {
                from: last.to,
                to: now,
            };
            let longest = self.longest_gaps.entry(probe.into()).or_insert(gap);
            if gap.seconds() > longest.seconds() {
                *longest = gap;
            }
        }
        match spans.last_mut() {
            Some(span) if now - span.to < SILENCE => span.to = now,
            _ => spans.push(Span { from: now, to: now }),
        }
    }

    /// Ignores failures before the first step, while the probes start.
    pub fn fail(&mut self, probe: &str) {
        if self.texts(Source::Step).next().is_some() {
            let times = self.failures.entry(probe.into()).or_default();
            times.push(self.seconds);
        }
    }

    /// Records what the swarm reports. `is_running` is `None` while that depends on a node whose state is unknown.
    pub fn observe_service(&mut self, name: &str, is_running: Option<bool>) {
        let probe = format!("{SERVICE}{name}");
        match is_running {
            Some(true) => self.succeed(&probe),
            Some(false) => self.absences.entry(probe).or_default().push(self.seconds),
            None => {}
        }
    }

    pub fn receive(&mut self, host: &str, message: Message) {
        match message {
            Message::Logged(text) => self.note(Source::Action, format!("{host}: {text}")),
            Message::Booted(id) => {
                self.boots.entry(host.into()).or_default().insert(id);
            }
            Message::Wrote(volume, value) => {
                self.succeed(&format!("volume {volume}"));
                if let Some(first) = self.writes.insert((volume.clone(), value), host.into()) {
                    let text = format!(
                        "volume {volume} on {host} lacks a write that {first} acknowledged: it was lost, or there are two primaries"
                    );
                    self.note(Source::Violation, text);
                }
            }
            Message::Holds(address) => {
                let (key, now) = ((address.clone(), host.to_owned()), self.seconds);
                let from = self
                    .holders
                    .get(&key)
                    .filter(|span| now - span.to < TOLERATED_OVERLAP)
                    .map_or(now, |span| span.from);
                self.holders.insert(key, Span { from, to: now });
                let overlapping = self.holders.iter().filter(|((held, _), span)| {
                    *held == address && span.to - span.from.max(from) > TOLERATED_OVERLAP
                });
                if let hosts @ [_, _, ..] =
                    &Vec::from_iter(overlapping.map(|((_, host), _)| host.as_str()))[..]
                {
                    self.note(
                        Source::Violation,
                        format!("address {address} is on {}", hosts.join(" and ")),
                    );
                }
            }
        }
    }

    /// The hosts that have rebooted.
    pub fn rebooted(&self) -> impl Iterator<Item = &String> {
        self.boots
            .iter()
            .filter(|(_, ids)| ids.len() > 1)
            .map(|(host, _)| host)
    }

    /// The probes without a success after this time.
    pub fn silent_since(&self, seconds: f64) -> Vec<String> {
        let silent = self
            .probes
            .iter()
            .filter(|(_, spans)| spans.last().is_none_or(|span| span.to <= seconds));
        silent.map(|(name, _)| name.clone()).collect()
    }

    /// The probes that are down, or that have not stayed up without a failure for a while. A recovery does not count
    /// before that.
    pub fn unsteady(&self) -> Vec<String> {
        let is_steady = |span: &Span| {
            self.seconds - span.to < SILENCE / 2.0 && span.to - span.from >= SILENCE / 2.0
        };
        let has_just_failed = |name: &String| {
            let last = self.failures.get(name).and_then(|times| times.last());
            last.is_some_and(|time| self.seconds - time < SILENCE)
        };
        let unsteady = (self.probes.iter())
            .filter(|(name, spans)| has_just_failed(name) || !spans.last().is_some_and(is_steady));
        unsteady.map(|(name, _)| name.clone()).collect()
    }

    /// The times after its first success in which a probe was down. A swarm that did not respond shows no outage of a
    /// service.
    pub fn outages(&self, probe: &str) -> Vec<Span> {
        let spans = self.probes.get(probe).map_or(&[][..], Vec::as_slice);
        let was_observed = |gap: &Span| {
            let mut absences = self.absences.get(probe).into_iter().flatten();
            !probe.starts_with(SERVICE) || absences.any(|time| gap.contains(*time))
        };
        let ends = spans
            .iter()
            .skip(1)
            .map(|span| span.from)
            .chain([self.seconds]);
        spans
            .iter()
            .zip(ends)
            .map(|(span, to)| Span { from: span.to, to })
            .filter(|gap| gap.seconds() >= SILENCE && was_observed(gap))
            .collect()
    }

    /// The steps, the violations, and the longest outage and the failures of each probe.
    pub fn text(&self) -> String {
        let events = self
            .events
            .iter()
            .filter(|event| event.source != Source::Action);
        let mut text = String::from_iter(
            events.map(|event| format!("{:5.0} s  {}\n", event.seconds, event.text)),
        );
        for name in self.probes.keys() {
            let outages = self.outages(name).into_iter();
            let longest = outages.map(Span::seconds).reduce(f64::max);
            text.extend(longest.map(|seconds| format!("{name} was down for {seconds:.0} s\n")));
            let failures = (self.failures.get(name)).and_then(|times| failure_text(name, times));
            if let Some(failures) = failures.filter(|line| !text.contains(line)) {
                text += &(failures + "\n");
            }
        }
        text
    }
}

/// Describes the failed attempts of a probe at these times, if there are any.
pub fn failure_text(probe: &str, times: &[f64]) -> Option<String> {
    let (first, count) = (times.first()?, times.len());
    Some(format!(
        "{probe} failed at {first:.0} s ({count} in all); see probes.log"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One report of each listed host per second.
    fn observe(seconds: &str, mut message: impl FnMut() -> Message) -> Timeline {
        let mut timeline = Timeline::default();
        timeline.probes.insert("volume db".into(), Vec::new());
        for hosts in seconds.split(',') {
            timeline.seconds += 1.0;
            hosts
                .chars()
                .for_each(|host| timeline.receive(&host.to_string(), message()));
        }
        timeline
    }

    #[test]
    fn a_repeated_value_is_a_lost_write_but_a_late_or_missing_report_is_not() {
        for (values, violations) in [([1, 2, 3, 4], 0), ([1, 4, 3, 7], 0), ([1, 2, 2, 3], 1)] {
            let mut values = values.into_iter();
            let timeline = observe("a,a,,,,,,,,,,b,b", || {
                Message::Wrote("db".into(), values.next().unwrap())
            });
            assert_eq!(timeline.texts(Source::Violation).count(), violations);
            assert!(timeline.text().ends_with("volume db was down for 10 s\n"));
            assert_eq!(timeline.unsteady(), ["volume db"]);
        }
    }

    #[test]
    fn a_probe_that_fails_every_other_attempt_has_not_recovered() {
        let mut timeline = Timeline::default();
        timeline.probes.insert("script page".into(), Vec::new());
        timeline.note(Source::Step, "a fault".into());
        let is_steady = |second: &u8| {
            timeline.seconds = f64::from(*second);
            match *second <= 20 && second.is_multiple_of(2) {
                true => timeline.fail("script page"),
                false => timeline.succeed("script page"),
            }
            timeline.unsteady().is_empty()
        };
        assert_eq!((0..40).find(is_steady), Some(28));
    }

    #[test]
    fn a_service_is_down_only_if_the_swarm_has_reported_that() {
        for (reported, text) in [(None, ""), (Some(false), "service db was down for 20 s\n")] {
            let mut timeline = Timeline::default();
            timeline.probes.insert("service db".into(), Vec::new());
            for is_running in [Some(true), reported, Some(true)] {
                timeline.seconds += 10.0;
                timeline.observe_service("db", is_running);
            }
            assert_eq!(timeline.text(), text);
        }
    }

    #[test]
    fn a_handover_and_a_resumed_host_are_not_two_holders() {
        for (seconds, violations) in [
            ("a,a,a,a,a,ab,b,b,b,b,b", 0),
            ("a,a,b,b,b,b,b,b,ab,b,b", 0),
            ("a,ab,ab,ab,ab,ab,ab", 1),
        ] {
            let timeline = observe(seconds, || Message::Holds("192.0.2.1".into()));
            assert_eq!(
                timeline.texts(Source::Violation).count(),
                violations,
                "{seconds}"
            );
        }
    }
}
