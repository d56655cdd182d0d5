//! The rules of a round without a fault: nothing restarts, moves, is killed or reboots, and no probe fails or has a gap.

use std::collections::BTreeSet;

use super::Scenario;
use super::timeline::{Source, Timeline};
use crate::failover::Snapshot;

/// The journal's fields for actions that interrupt a service.
const DISTURBANCES: [&str; 6] = [
    "EVENT=released",
    "EVENT=killed",
    "STEP=evicted",
    "EVENT=takeover",
    "EVENT=withdrawn",
    "EVENT=overtaken",
];

/// The services that the output of `ordinary.sh` announces a restart of.
pub fn restarted(output: &str) -> BTreeSet<&str> {
    output
        .lines()
        .filter_map(|line| line.strip_prefix("restarts "))
        .collect()
}

/// What was disturbed between two snapshots. The services in `restarted` were deployed on purpose, which may interrupt
/// any probe and move their addresses.
pub fn violations(
    timeline: &Timeline,
    before: &Snapshot,
    after: &Snapshot,
    restarted: &BTreeSet<&str>,
) -> Vec<String> {
    let mut violations = Vec::new();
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
    // After about 5 s, Docker's gossip removes a silent node's tasks from the overlay networks until it responds again.
    let may_fail_requests = timeline.name == Scenario::PauseDocker.to_string();
    for (name, spans) in timeline.probes.iter().filter(|_| restarted.is_empty()) {
        let gaps = timeline.outages(spans).into_iter();
        violations
            .extend(gaps.map(|gap| format!("{name} was down for {:.0} s", gap.to - gap.from)));
        if !may_fail_requests {
            violations.extend(timeline.failure_text(name));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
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
                &restarted(output),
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
        assert_eq!(check(&timeline, "2", "restarts db\n"), ["a rebooted"]);

        timeline.name = "pause-docker".into();
        assert_eq!(check(&timeline, "2", ""), all[..4]);
        assert!(timeline.text().contains(all[4]));
    }
}
