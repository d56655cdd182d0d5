//! Observes all hosts and carries out the steps of a rollout.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use hive_inventory::resync::Resyncs;
use serde::de::DeserializeOwned;

use super::{Refused, Remote, Reported, in_parallel};
use crate::protocol::{HostState, Request};
use crate::rollout::{self, Goal, Observation, Step};
use crate::swarm::{Change, Swarm};

const POLL: Duration = Duration::from_secs(3);
/// How long a stage may be unable to spare a host while no resync advances. Elections and promotions end well within this.
const BLOCKED: Duration = Duration::from_secs(300);
/// How long the services must keep their replicas. A task may crash right after it starts.
const SETTLE: Duration = Duration::from_secs(10);
/// How long moved tasks may take to start, if their services had no replica to preserve.
const STARTING: Duration = Duration::from_secs(120);
/// A normal boot passes through states that read like errors, so only longer waits are explained.
const QUIET: Duration = Duration::from_secs(90);

/// The hosts of a stage.
pub struct Fleet {
    /// By short name.
    pub hosts: BTreeMap<String, Remote>,
    /// Hosts to query for the swarm, starting with the last one that responded.
    managers: Vec<String>,
}

impl Fleet {
    /// Connects to all hosts.
    pub fn connect(hosts: BTreeMap<String, Remote>) -> Self {
        let mut fleet = Self {
            hosts,
            managers: Vec::new(),
        };
        fleet.observe();
        fleet
    }

    /// Sends a request to a host.
    pub fn call<T: DeserializeOwned>(&mut self, host: &str, request: &Request) -> Result<T> {
        self.hosts
            .get_mut(host)
            .context("unknown host")?
            .call(request)
            .with_context(|| host.to_owned())
    }

    /// Queries the swarm and then every host.
    pub fn observe(&mut self) -> Observation {
        let mut candidates = std::mem::take(&mut self.managers).into_iter();
        let (swarm, manager) = candidates
            .find_map(|host| Some((self.call::<Swarm>(&host, &Request::Swarm).ok()?, host)))
            .unzip();
        let hosts = in_parallel(&mut self.hosts, |(name, remote)| {
            (
                name.clone(),
                remote
                    .call::<HostState>(&Request::State)
                    .map_err(|error| format!("{error:#}")),
            )
        });
        let seen = Observation {
            swarm,
            hosts: hosts.into_iter().collect(),
        };
        let can_respond = |state: &HostState| {
            state.is_member
                && !state.is_restarting
                && state
                    .status
                    .as_ref()
                    .is_some_and(|status| status.docker.is_some())
        };
        self.managers = self
            .hosts
            .keys()
            .filter(|name| seen.host(name).is_some_and(can_respond))
            .cloned()
            .collect();
        self.managers
            .sort_by_key(|name| Some(name) != manager.as_ref());
        seen
    }

    /// Like [`Self::observe`], but waits out a leader election.
    pub fn observe_patiently(&mut self) -> Observation {
        let since = Instant::now();
        loop {
            let seen = self.observe();
            if seen.swarm.is_some() || self.managers.is_empty() || since.elapsed() > 10 * POLL {
                return seen;
            }
            sleep(POLL);
        }
    }

    /// Runs until the goal is reached, a host fails, or neither a step nor a resync advances within `timeout`.
    pub fn roll(&mut self, goal: &Goal, timeout: Duration, report: &dyn Fn(&str)) -> Result<()> {
        let (mut since, mut reported, mut lock) = (Instant::now(), Reported::default(), None);
        let (mut blocked_since, mut settled_since) = (None, None);
        let mut resyncs = Resyncs::default();
        loop {
            let seen = self.observe();
            let reports = seen.hosts.keys().filter_map(|name| {
                Some((name, seen.host(name)?.status.as_ref()?.volumes.as_ref()?))
            });
            for line in resyncs.observe(Instant::now(), reports) {
                report(&line);
            }
            // Another operator's progress counts too.
            if seen.swarm.is_some() && seen.lock() != lock.as_ref() {
                (since, lock) = (Instant::now(), seen.lock().cloned());
            }
            let step = rollout::next(goal, &seen);
            let was_blocked = blocked_since.take();
            let is_starting = seen
                .swarm
                .as_ref()
                .is_some_and(|swarm| swarm.nodes.len() > 1 && swarm.tasks_are_starting());
            let is_final = matches!(step, Step::Reboot(..) | Step::Change(Change::Unlock(_)));
            settled_since = is_final.then(|| settled_since.unwrap_or_else(Instant::now));
            let is_settling = settled_since.is_some_and(|since| since.elapsed() < SETTLE);
            let outcome = match step {
                _ if is_settling && !goal.replicas.is_empty() => {
                    Err("services are settling".into())
                }
                Step::Done => return Ok(()),
                Step::Failed(reason) => bail!(reason),
                Step::Blocked(reason) => {
                    let blocked = blocked_since.insert(was_blocked.unwrap_or_else(Instant::now));
                    // A service that lacks replicas must not wait hours for the drain to be undone.
                    if goal.missing_replicas(&seen, false).is_none() {
                        *blocked = resyncs.timeout_start(*blocked);
                    }
                    let waited = resyncs.timeout_start(since).elapsed();
                    if blocked.elapsed() >= BLOCKED || waited >= timeout {
                        self.undo_drain(goal, &seen, report);
                        bail!(reason);
                    }
                    Err(reason)
                }
                Step::Wait(reason) => Err(reason),
                Step::Reboot(..) if is_starting && since.elapsed() < STARTING.min(timeout / 2) => {
                    Err("tasks are starting".into())
                }
                Step::Reboot(lock, image) => {
                    let suffix = image
                        .as_ref()
                        .map(|image| format!(" into image {}", image.version))
                        .unwrap_or_default();
                    let result = self.call(
                        &lock.host,
                        &Request::Reboot {
                            boot_id: lock.boot_id,
                            image,
                        },
                    );
                    // The connection could outlive the host's network and block until it times out.
                    self.managers.retain(|name| *name != lock.host);
                    self.hosts
                        .entry(lock.host.clone())
                        .and_modify(Remote::disconnect);
                    match result {
                        Err(error) if error.is::<Refused>() => return Err(error),
                        result => describe(result, format!("{}: rebooting{suffix}", lock.host)),
                    }
                }
                Step::Accept(host, version) => {
                    let message = format!("{host}: accepted image {version}");
                    describe(self.call(&host, &Request::Accept(version)), message)
                }
                Step::Change(change) => self.change(change, goal, &seen),
            };
            match outcome {
                Ok(message) => {
                    report(&message);
                    since = Instant::now();
                }
                Err(reason) => {
                    ensure!(
                        resyncs.timeout_start(since).elapsed() < timeout,
                        "timed out after {} s: {reason}",
                        timeout.as_secs()
                    );
                    if (blocked_since.is_some() || since.elapsed() > QUIET)
                        && let Some(reason) = reported.filter(&reason)
                    {
                        report(&format!("waiting: {reason}"));
                    }
                    sleep(POLL);
                }
            }
        }
    }

    /// Lets services return to a host that was drained and will not be restarted. The lock stays, with its record.
    fn undo_drain(&mut self, goal: &Goal, seen: &Observation, report: &dyn Fn(&str)) {
        let held = seen.swarm.as_ref().zip(seen.lock());
        if let Some(change) =
            held.and_then(|(swarm, lock)| rollout::restore_availability(swarm, lock))
        {
            report(
                &self
                    .change(change, goal, seen)
                    .unwrap_or_else(|error| format!("the host stays drained: {error}")),
            );
        }
    }

    fn change(
        &mut self,
        change: Change,
        goal: &Goal,
        seen: &Observation,
    ) -> Result<String, String> {
        let message = match &change {
            Change::Lock(lock) => format!("{}: next to restart", lock.host),
            Change::Availability(node, availability) => {
                format!("{}: availability set to {availability}", node.host)
            }
            Change::Unlock(_) => {
                let host = seen.lock().map_or("", |lock| &lock.host);
                let unchecked = seen
                    .host(host)
                    .into_iter()
                    .flat_map(|state| &state.unchecked);
                unchecked.fold(format!("{host}: back in service"), |message, what| {
                    format!("{message}\n{host}: not checked: {what}")
                })
            }
        };
        let manager = self
            .managers
            .first()
            .ok_or("no manager is reachable")?
            .clone();
        let request = match change {
            Change::Lock(lock) => Request::Lock(lock, goal.record(seen)),
            change => Request::Change(change),
        };
        describe(self.call(&manager, &request), message)
    }
}

fn describe(result: Result<()>, success: String) -> Result<String, String> {
    result
        .map(|()| success)
        .map_err(|error| format!("{error:#}"))
}
