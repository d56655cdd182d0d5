//! Derives each service's recovery from snapshots of the swarm. Pure.

use std::collections::BTreeMap;

use bollard::models::{NodeState, TaskState};
use hive_context::output;
use serde::Serialize;

use super::gap::Gap;
use super::snapshot::{Service, Snapshot};

/// Seconds without a change after which the result is final. A task may crash right after it starts.
const SETTLE: f64 = 10.0;

/// What became of a service.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(tag = "result", rename_all = "lowercase")]
pub enum Recovery {
    /// No task had to be replaced.
    Unaffected,
    /// All tasks run again.
    Recovered {
        /// Time since the power cut.
        seconds: f64,
    },
    /// Some tasks run, and no host can take the others.
    Degraded {
        /// The task counts and Swarm's error.
        reason: String,
    },
    /// It has not come back.
    Failed {
        /// The task counts and Swarm's error.
        reason: String,
    },
}

/// A change in the swarm.
#[derive(Debug, Clone, Serialize)]
pub struct Event {
    /// Time from the power cut until it was observed.
    pub seconds: f64,
    /// What changed.
    pub event: String,
}

/// The consequences of one power cut.
#[derive(Debug, Serialize)]
pub struct Outage {
    /// The host that lost power.
    pub host: String,
    /// Whether it was the leader.
    pub leader: bool,
    /// The result for each service.
    pub services: BTreeMap<String, Recovery>,
    /// What clients saw.
    pub probes: Vec<Gap>,
    /// The changes in order.
    pub timeline: Vec<Event>,
    #[serde(skip)]
    wanted: BTreeMap<String, usize>,
    #[serde(skip)]
    last: (f64, Snapshot),
}

impl Outage {
    pub(super) fn new(host: &str, before: Snapshot) -> Self {
        // A global service does not replace its task, but it must still run somewhere.
        let wanted = |service: &Service| {
            service.replicas.unwrap_or(
                service
                    .running_without(host)
                    .max(service.tasks.len().min(1)),
            )
        };
        let mut outage = Self {
            host: host.into(),
            leader: before.leader.as_deref() == Some(host),
            services: BTreeMap::new(),
            probes: Vec::new(),
            timeline: Vec::new(),
            wanted: before
                .services
                .iter()
                .map(|(name, service)| (name.clone(), wanted(service)))
                .collect(),
            last: (0.0, before.clone()),
        };
        outage.observe(0.0, before);
        outage
    }

    pub(super) fn observe(&mut self, seconds: f64, now: Snapshot) {
        let known = facts(&self.last.1);
        let changes = facts(&now).into_iter().filter(|fact| !known.contains(fact));
        self.timeline
            .extend(changes.map(|event| Event { seconds, event }));
        for (name, &wanted) in &self.wanted {
            let service = now.services.get(name).cloned().unwrap_or_default();
            let running = service.running_without(&self.host);
            let recovery = self
                .services
                .entry(name.clone())
                .or_insert(Recovery::Unaffected);
            if running < wanted {
                *recovery = shortfall(&service, running, wanted);
            } else if matches!(
                recovery,
                Recovery::Failed { .. } | Recovery::Degraded { .. }
            ) {
                *recovery = Recovery::Recovered { seconds };
            }
        }
        self.last = (seconds, now);
    }

    pub(super) fn is_over(&self) -> bool {
        let changed = self.timeline.last().map_or(0.0, |event| event.seconds);
        self.failure().is_none() && self.last.0 - changed >= SETTLE
    }

    /// Why the test fails, if it does.
    pub fn failure(&self) -> Option<String> {
        let failed = self
            .services
            .iter()
            .filter(|(_, recovery)| matches!(recovery, Recovery::Failed { .. }));
        let names: Vec<&str> = failed.map(|(name, _)| name.as_str()).collect();
        if !names.is_empty() {
            return Some(format!("services did not come back: {}", names.join(", ")));
        }
        let failed = self.probes.iter().filter(|gap| gap.has_failed());
        let names: Vec<String> = failed.map(|gap| gap.probe.to_string()).collect();
        if !names.is_empty() {
            return Some(format!("probes did not recover: {}", names.join(", ")));
        }
        let state = self.last.1.nodes.get(&self.host)?;
        (*state != NodeState::DOWN).then(|| format!("the swarm did not mark {} down", self.host))
    }

    /// The timeline, and tables of the services and probes.
    pub fn text(&self) -> String {
        let row = |(name, recovery): (&String, &Recovery)| {
            let result = match recovery {
                Recovery::Unaffected => "unaffected".into(),
                Recovery::Recovered { seconds } => format!("recovered after {seconds:.0} s"),
                Recovery::Degraded { reason } => format!("degraded: {reason}"),
                Recovery::Failed { reason } => format!("failed: {reason}"),
            };
            vec![name.clone(), result]
        };
        let table = output::table(
            &["SERVICE", "RESULT"],
            &self.services.iter().map(row).collect::<Vec<_>>(),
        );
        let timeline: String = self
            .timeline
            .iter()
            .map(|Event { seconds, event }| format!("{seconds:5.0} s  {event}\n"))
            .collect();
        let row = |gap: &Gap| vec![gap.probe.to_string(), gap.text()];
        let probes = match Vec::from_iter(self.probes.iter().map(row)) {
            rows if rows.is_empty() => String::new(),
            rows => output::table(&["PROBE", "LONGEST GAP"], &rows),
        };
        let role = if self.leader { " (leader)" } else { "" };
        format!(
            "Power cut of {}{role}\n{timeline}{table}{probes}",
            self.host
        )
    }
}

fn shortfall(service: &Service, running: usize, wanted: usize) -> Recovery {
    let mut reason = format!("{running} of {wanted} tasks run");
    if let Some(error) = service.tasks.iter().find_map(|task| task.error.as_ref()) {
        reason = format!("{reason}; {error}");
    }
    let unplaced = service
        .tasks
        .iter()
        .filter(|task| task.state == TaskState::PENDING && task.error.is_some());
    match running > 0 && running + unplaced.count() >= wanted {
        true => Recovery::Degraded { reason },
        false => Recovery::Failed { reason },
    }
}

fn facts(snapshot: &Snapshot) -> Vec<String> {
    let leader = snapshot
        .leader
        .iter()
        .map(|host| format!("{host} is the leader"));
    let nodes = snapshot
        .nodes
        .iter()
        .map(|(host, state)| format!("node {host} is {state}"));
    let tasks = snapshot.services.iter().flat_map(|(name, service)| {
        service.tasks.iter().map(move |task| match &task.host {
            Some(host) => format!("{name} is {} on {host}", task.state),
            None => format!("{name} is {}", task.state),
        })
    });
    leader.chain(nodes).chain(tasks).collect()
}
