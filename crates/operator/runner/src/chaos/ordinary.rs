//! The rules of a round without a fault: nothing restarts, moves, is killed or reboots, and no probe fails or has a gap.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::Scenario;
use super::timeline::{Source, Span, Timeline, failure_text};
use crate::failover::Snapshot;

/// The journal's fields for actions that interrupt a service, or the swarm.
const DISTURBANCES: [&str; 7] = [
    "EVENT=released",
    "EVENT=killed",
    "STEP=election",
    "STEP=evicted",
    "EVENT=takeover",
    "EVENT=withdrawn",
    "EVENT=overtaken",
];
/// The prefix of the site's own probes.
const SCRIPT: &str = "script ";

// These are seconds on the hosts' clock.
/// Docker's gossip needs longer than this to remove a paused node's tasks from the overlay networks.
const GOSSIP_DELAY: f64 = 4.0;
/// For which requests may still fail after a pause.
const PAUSE_RECOVERY: f64 = 5.0;
/// The same after a restart, since other services have to reconnect.
const RESTART_RECOVERY: f64 = 15.0;
/// Addresses and volumes do not need dockerd, so half of its pause is too long a gap for them.
const GAP_DURING_PAUSE: f64 = 4.0;

/// What `ordinary.sh` has restarted on purpose.
#[derive(Debug, Default)]
pub struct Restarts<'a> {
    services: BTreeSet<&'a str>,
    /// The probes of their volumes and addresses.
    probes: BTreeSet<String>,
}

impl<'a> Restarts<'a> {
    /// `addresses` has each virtual IP with its service.
    pub fn parse(output: &'a str, addresses: &[(&str, IpAddr)]) -> Self {
        let mut restarts = Self::default();
        for line in output.lines().filter_map(|l| l.strip_prefix("restarts ")) {
            let mut words = line.split_whitespace();
            restarts.services.extend(words.next());
            let volumes = words.map(|volume| format!("volume {volume}"));
            restarts.probes.extend(volumes);
        }
        for (service, address) in addresses {
            if restarts.services.contains(service) {
                restarts.probes.insert(format!("address {address}"));
            }
        }
        restarts
    }
}

/// The times between the `STEP=start` and `STEP=end` of an event, with both ends delayed.
fn windows(timeline: &Timeline, event: &str, delays: [f64; 2]) -> Vec<Span> {
    let times = |step: &str| {
        let fields = format!("EVENT={event} STEP={step}");
        let events = timeline.events.iter();
        (events.filter(move |logged| logged.text.ends_with(&fields))).map(|logged| logged.seconds)
    };
    let window = |(start, end)| Span {
        from: start + delays[0],
        to: end + delays[1],
    };
    times("start").zip(times("end")).map(window).collect()
}

/// The gaps and failures of a probe that Docker itself does not explain. A script may use any service.
fn probe_violations(timeline: &Timeline, name: &str, restarts: &Restarts<'_>) -> Vec<String> {
    let is_script = name.starts_with(SCRIPT);
    let mut restarting = windows(timeline, "restart", [0.0, RESTART_RECOVERY]);
    restarting.retain(|_| is_script || restarts.probes.contains(name));
    let paused = windows(timeline, "pause", [GOSSIP_DELAY, PAUSE_RECOVERY]);

    let mut gaps = timeline.outages(name);
    gaps.retain(|gap| !restarting.iter().any(|window| window.contains(gap.to)));
    if gaps.is_empty() && !is_script && timeline.name == Scenario::PauseDocker.to_string() {
        let longest = timeline.longest_gaps.get(name);
        gaps.extend(longest.filter(|gap| gap.seconds() >= GAP_DURING_PAUSE));
    }
    let mut failures = timeline.failures.get(name).cloned().unwrap_or_default();
    failures
        .retain(|time| !(restarting.iter().chain(&paused)).any(|window| window.contains(*time)));
    let describe = |gap: &Span| format!("{name} was down for {:.0} s", gap.seconds());
    (gaps
        .iter()
        .map(describe)
        .chain(failure_text(name, &failures)))
    .collect()
}

/// What was disturbed between two snapshots.
pub fn violations(
    timeline: &Timeline,
    before: &Snapshot,
    after: &Snapshot,
    restarts: &Restarts<'_>,
) -> Vec<String> {
    let (mut violations, restarted) = (Vec::new(), &restarts.services);
    for (name, service) in before
        .services
        .iter()
        .filter(|(name, _)| !restarted.contains(name.as_str()))
    {
        let remaining = Vec::from_iter(
            after
                .services
                .get(name)
                .iter()
                .flat_map(|service| &service.tasks),
        );
        for task in service
            .tasks
            .iter()
            .filter(|task| !remaining.contains(task))
        {
            let host = task.host.as_deref().unwrap_or("no host");
            violations.push(format!("the task of {name} on {host} was replaced"));
        }
    }
    let is_intended = |line: &str| {
        line.split(' ').any(|word| {
            word.strip_prefix("SERVICE=")
                .is_some_and(|name| restarted.contains(name))
        })
    };
    let is_disturbance = |line: &&str| {
        line.split(' ').any(|word| DISTURBANCES.contains(&word)) && !is_intended(line)
    };
    violations.extend(
        timeline
            .texts(Source::Action)
            .filter(is_disturbance)
            .map(str::to_owned),
    );
    violations.extend(timeline.rebooted().map(|host| format!("{host} rebooted")));
    for name in timeline.probes.keys() {
        violations.extend(probe_violations(timeline, name, restarts));
    }
    violations
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use bollard::models::TaskState;

    use super::super::timeline::Message;
    use super::*;
    use crate::failover::snapshot::{Service, Task};

    fn snapshot(task: &str) -> Snapshot {
        let task = Task {
            id: task.into(),
            host: Some("a".into()),
            state: TaskState::RUNNING,
            error: None,
        };
        let db = Service {
            replicas: Some(1),
            tasks: vec![task],
        };
        Snapshot {
            services: [("db".into(), db)].into(),
            ..Snapshot::default()
        }
    }

    #[test]
    fn each_disturbance_fails_unless_it_was_announced() {
        let mut timeline = Timeline::default();
        timeline.probes.insert("volume db".into(), Vec::new());
        timeline.succeed("volume db");
        timeline.receive("a", Message::Booted("1".into()));
        timeline.receive("a", Message::Booted("1".into()));
        timeline.receive(
            "a",
            Message::Logged("b has not responded EVENT=eviction STEP=silent".into()),
        );
        timeline.fail("volume db");
        timeline.note(Source::Step, "busy".into());
        let check = |timeline: &Timeline, task, output| {
            violations(
                timeline,
                &snapshot("1"),
                &snapshot(task),
                &Restarts::parse(output, &[]),
            )
        };
        assert_eq!(check(&timeline, "1", ""), [""; 0]);

        timeline.seconds = 9.0;
        timeline.fail("volume db");
        timeline.receive("a", Message::Logged("off EVENT=released SERVICE=db".into()));
        timeline.receive("a", Message::Booted("2".into()));
        let all = [
            "the task of db on a was replaced",
            "a: off EVENT=released SERVICE=db",
            "a rebooted",
            "volume db was down for 9 s",
            "volume db failed at 9 s (1 in all); see probes.log",
        ];
        assert_eq!(check(&timeline, "2", ""), all);
        assert_eq!(check(&timeline, "2", "restarts db\n"), all[2..]);

        let election = "b is the leader EVENT=eviction STEP=election";
        timeline.receive("a", Message::Logged(election.into()));
        assert!(check(&timeline, "2", "").contains(&format!("a: {election}")));
    }

    /// A minute with `event` from 10 to 18 s, in which `probe` fails during `down`.
    fn violations_of(round: &str, event: &str, probe: &str, down: Range<u8>) -> Vec<String> {
        let mut timeline = Timeline::named(round);
        timeline.probes.insert(probe.into(), Vec::new());
        timeline.note(Source::Step, round.into());
        for second in 0..60 {
            timeline.seconds = second.into();
            for (_, step) in [(10, "start"), (18, "end")]
                .iter()
                .filter(|s| s.0 == second)
            {
                timeline.receive("a", Message::Logged(format!("EVENT={event} STEP={step}")));
            }
            match down.contains(&second) {
                true if probe.starts_with(SCRIPT) => timeline.fail(probe),
                true => {}
                false => timeline.succeed(probe),
            }
        }
        let addresses = [
            ("db", [192, 0, 2, 1].into()),
            ("web", [192, 0, 2, 2].into()),
        ];
        let output = if event == "restart" {
            "restarts db data\n"
        } else {
            ""
        };
        let restarts = Restarts::parse(output, &addresses);
        violations(&timeline, &snapshot("1"), &snapshot("1"), &restarts)
    }

    #[test]
    fn a_pause_excuses_only_the_requests_that_gossip_can_fail() {
        for (probe, down, passes) in [
            ("script page", 15..21, true),
            ("script page", 11..12, false),
            ("script page", 25..26, false),
            ("script page", 14..23, false),
            ("volume data", 12..14, true),
            ("volume data", 12..17, false),
            ("address 192.0.2.1", 12..17, false),
        ] {
            let violations = violations_of("pause-docker", "pause", probe, down.clone());
            assert_eq!(violations.is_empty(), passes, "{probe} {down:?}");
        }
    }

    #[test]
    fn a_restart_excuses_only_its_own_probes_while_it_lasts() {
        for (probe, down, passes) in [
            ("volume data", 11..25, true),
            ("address 192.0.2.1", 11..25, true),
            ("script page", 11..25, true),
            ("volume other", 11..25, false),
            ("address 192.0.2.2", 11..25, false),
            ("volume data", 11..45, false),
            ("script page", 5..6, false),
            ("script page", 40..41, false),
        ] {
            let violations = violations_of("verify", "restart", probe, down.clone());
            assert_eq!(violations.is_empty(), passes, "{probe} {down:?}");
        }
    }
}
