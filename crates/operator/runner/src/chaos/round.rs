//! One round: inject, wait for the recovery, restore, and wait until the stage is stable.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::fs::{self, File};
use std::path::Path;
use std::time::Instant;

use anyhow::{Context as _, anyhow};
use futures_util::future::try_join_all;
use hive_context::error::Result;
use hive_context::output;
use hive_inventory::node::NodeStatus;
use hive_qemu::ScaledClock;
use hive_ssh::ssh_files;
use tokio::time::sleep;

use super::observer::Observer;
use super::schedule::{self, Draw, Roles, Step};
use super::status;
use super::timeline::{Source, Timeline};
use crate::failover::probe::{self, Probe};
use crate::failover::{self, Snapshot};
use crate::fault::Kind;
use crate::report::Outcome;
use crate::run::{LOG, Run};

// These are seconds on the hosts' clock.
/// In which each probe must work before the fault.
const PROBE_START: f64 = 60.0;
/// The least duration of a fault. Swarm takes most of it to mark a node down.
const HOLD: f64 = 45.0;
/// Under emulation, `hog-memory` takes up to 75 s to exhaust a host.
const MEMORY_HOLD: f64 = HOLD + 75.0;
/// After which `hive status` has to show an outage. A hung disk takes 40 s to detect.
const DETECTION: f64 = 60.0;

fn roles(snapshot: &Snapshot, statuses: &[NodeStatus]) -> Roles {
    let mut replicas = BTreeMap::<_, BTreeSet<_>>::new();
    for status in statuses {
        let host = status.host.split('.').next().unwrap_or_default();
        let volumes = status.volumes.iter().flat_map(|report| &report.volumes);
        for (name, volume) in
            volumes.filter(|(_, volume)| volume.part == "copy" || volume.mounted.is_some())
        {
            replicas
                .entry(name)
                .or_default()
                .insert((volume.mounted.is_none(), host.to_owned()));
        }
    }
    let mounted = replicas
        .into_values()
        .filter(|hosts| hosts.iter().any(|(is_standby, _)| !is_standby));
    Roles {
        managers: snapshot.managers.iter().cloned().collect(),
        leader: snapshot.leader.clone(),
        replicas: mounted
            .map(|hosts| hosts.into_iter().map(|(_, host)| host).collect())
            .collect(),
    }
}

/// Returns why faults were skipped. Violations go into `timeline`; an error means that no further round can run.
pub async fn execute(
    run: &Run<'_>,
    draw: &Draw,
    scripts: &[Probe],
    directory: &Path,
    timeline: &RefCell<Timeline>,
) -> Result<Vec<String>> {
    let context = run.copy.context();
    run.restore(directory).await?;
    let (cluster, snapshot, statuses) =
        failover::stable(&context, run.stage, run.phase_timeout).await?;
    let roles = roles(&snapshot, &statuses);
    let steps = draw.steps(&roles);
    let spared = roles
        .managers
        .iter()
        .filter(|host| steps.iter().all(|step| step.host != **host));
    let client =
        spared.min_by_key(|host| steps.iter().any(|step| step.peer.as_ref() == Some(host)));
    let client = client.context("no manager is left to run the probes")?;
    let observer = Observer {
        timeline,
        start: Instant::now(),
        speed: ScaledClock::load(&context.vm_clock())?.map_or(1.0, |clock| clock.speed()),
        ssh_config: ssh_files::config_file(&context),
        log: File::create(directory.join("probes.log"))?,
        probes: probe::built_in(&statuses)
            .into_iter()
            .chain(scripts.iter().cloned())
            .collect(),
    };
    let services = snapshot
        .services
        .iter()
        .filter(|(_, service)| !service.tasks.is_empty());
    let names = observer
        .probes
        .iter()
        .map(Probe::to_string)
        .chain(services.map(|(name, _)| format!("service {name}")));
    observer
        .now()
        .probes
        .extend(names.map(|name| (name, Vec::new())));
    let round = Round {
        run,
        observer: &observer,
        directory,
    };
    let known = statuses.iter().flat_map(status::of_host).collect();
    let observe = async {
        let hosts = try_join_all(snapshot.nodes.keys().map(|host| observer.host(host)));
        let Err(error) = tokio::try_join!(
            hosts,
            observer.client(client),
            observer.services(&cluster, client),
            round.check_status(&known)
        );
        error
    };
    tokio::select! {
        result = round.steps(&steps) => result,
        error = observe => Err(error.into()),
    }
}

struct Round<'a> {
    run: &'a Run<'a>,
    observer: &'a Observer<'a>,
    directory: &'a Path,
}

impl Round<'_> {
    async fn steps(&self, steps: &[Step]) -> Result<Vec<String>> {
        let (mut injected, mut skipped, limit) =
            (Vec::new(), Vec::new(), self.run.timeout.as_secs_f64());
        for probe in self.wait_for_probes(PROBE_START).await {
            // Its network can be out of the client's reach.
            if !probe.starts_with("address ") {
                return Err(anyhow!("{probe} fails before the fault; see probes.log").into());
            }
            output::warn(&format!(
                "{probe} does not respond before the fault, and is not pinged"
            ));
            self.observer.now().probes.remove(&probe);
        }
        for step in steps {
            sleep(self.observer.duration(step.delay.into())).await;
            match self
                .hive(&Vec::from_iter(step.arguments.iter().map(String::as_str)))
                .await?
            {
                Outcome::Skipped(reason) => skipped.push(reason),
                _ => injected.push(step),
            }
        }
        let is_leaking = injected.iter().any(|step| step.kind == Kind::HogMemory);
        let hold = if is_leaking { MEMORY_HOLD } else { HOLD };
        sleep(self.observer.duration(hold)).await;
        let must_recover = schedule::must_recover(&injected);
        let down = self
            .wait_for_probes(if must_recover {
                limit - hold
            } else {
                DETECTION
            })
            .await;
        if must_recover && !down.is_empty() {
            self.observer.now().note(
                Source::Violation,
                format!("no recovery within {limit} s: {}", down.join(", ")),
            );
        }
        let hosts = steps.iter().map(|step| step.host.as_str());
        self.hive(&Vec::from_iter(
            ["fault", "restore", "--no-wait"].into_iter().chain(hosts),
        ))
        .await?;
        failover::wait_until_stable(
            &self.run.copy.context(),
            self.run.stage,
            self.observer.duration(limit),
        )
        .await?;
        match self.wait_for_probes(limit).await.as_slice() {
            [] => Ok(skipped),
            down => Err(anyhow!("still down after the restore: {}", down.join(", ")).into()),
        }
    }

    async fn hive(&self, arguments: &[&str]) -> Result<Outcome> {
        let line = format!("hive {}", arguments.join(" "));
        output::say(&format!("     {line}"));
        self.observer.now().note(Source::Step, line.clone());
        let outcome = self
            .run
            .program(
                &self.run.copy.hive(),
                arguments,
                self.directory,
                self.run.phase_timeout,
            )
            .await;
        let output = fs::read_to_string(self.directory.join(LOG))?;
        match outcome {
            Ok(Outcome::Passed) => Ok(Outcome::Passed),
            Ok(_) => {
                let reason = output.trim().trim_start_matches("warning: ");
                self.observer
                    .now()
                    .note(Source::Step, format!("skipped: {reason}"));
                Ok(Outcome::Skipped(reason.into()))
            }
            Err(error) => Err(error.about(&format!("`{line}` failed: {}", output.trim()))),
        }
    }

    /// Returns those that are still down after `seconds`.
    async fn wait_for_probes(&self, seconds: f64) -> Vec<String> {
        let deadline = self.observer.now().seconds + seconds;
        loop {
            let down = self.observer.now().unsteady();
            if down.is_empty() || self.observer.now().seconds > deadline {
                return down;
            }
            sleep(self.observer.duration(1.0)).await;
        }
    }

    /// During an outage, the status must have a problem that was not `known` before the round.
    async fn check_status(&self, known: &BTreeSet<String>) -> anyhow::Result<Infallible> {
        loop {
            sleep(self.observer.duration(1.0)).await;
            let since = self.observer.now().seconds - DETECTION;
            if self.observer.now().texts(Source::Step).next().is_none()
                || self.observer.now().silent_since(since).is_empty()
            {
                continue;
            }
            let problems = Vec::from_iter(&status::problems(self.run.copy).await? - known);
            let down = self.observer.now().silent_since(since);
            // The status may know of a recovery before the probe does.
            sleep(self.observer.duration(DETECTION / 4.0)).await;
            let mut timeline = self.observer.now();
            if !problems.is_empty() {
                timeline.note(
                    Source::Status,
                    format!("hive status: {}", problems.join("; ")),
                );
            } else if !timeline.silent_since(since).is_empty() {
                timeline.note(
                    Source::Violation,
                    format!(
                        "`hive status` reported no problem during the outage of {}",
                        down.join(", ")
                    ),
                );
            }
        }
    }
}
