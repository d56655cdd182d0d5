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
use super::scenario::{Faults, Plan};
use super::schedule::{self, Roles};
use super::timeline::{SERVICE, Source, Timeline};
use super::{ordinary, status};
use crate::failover::probe::{self, Attempts, Probe};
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
/// For which a round without a fault is observed after its work. Swarm reacts to missed heartbeats within that time.
const AFTERMATH: f64 = 20.0;
/// From the start of a rolling reboot to the fault. The first host is being drained or rebooted by then.
const ROLLOUT_DELAY: f64 = 40.0;
const ROLLOUT: [&str; 2] = ["reboot", "--yes"];

/// For each mounted volume, the primary and then the other replicas.
fn replicas(statuses: &[NodeStatus]) -> BTreeMap<String, Vec<String>> {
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
    replicas
        .into_iter()
        .filter(|(_, hosts)| hosts.iter().any(|(is_standby, _)| !is_standby))
        .map(|(name, hosts)| {
            (
                name.clone(),
                hosts.into_iter().map(|(_, host)| host).collect(),
            )
        })
        .collect()
}

/// Returns why faults were skipped. Violations go into `timeline`; an error means that no further round can run.
pub async fn execute(
    run: &Run<'_>,
    plan: impl FnOnce(&Roles) -> Plan,
    scripts: &[Probe],
    directory: &Path,
    timeline: &RefCell<Timeline>,
) -> Result<Vec<String>> {
    let context = run.copy.context();
    run.restore(directory).await?;
    let (cluster, snapshot, statuses) =
        failover::stable(&context, run.stage, run.phase_timeout).await?;
    let replicas = replicas(&statuses);
    let roles = Roles {
        managers: snapshot.managers.iter().cloned().collect(),
        leader: snapshot.leader.clone(),
        replicas: replicas.values().cloned().collect(),
    };
    let plan = plan(&roles);
    let steps = match &plan {
        Plan::Inapplicable(reason) => return Ok(vec![(*reason).into()]),
        Plan::Ordinary(_) => &[][..],
        Plan::Faults(faults) => &faults.steps,
    };
    let is_primary = |host| {
        roles
            .replicas
            .iter()
            .any(|hosts| hosts.first() == Some(host))
    };
    let client = roles.managers.iter().min_by_key(|host| {
        (
            steps.iter().any(|step| step.host == **host),
            steps.iter().any(|step| step.arguments.contains(host)),
            steps.iter().any(|step| step.peer.as_ref() == Some(host)),
            steps.is_empty() && is_primary(*host),
        )
    });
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
        attempts: match plan {
            Plan::Ordinary(_) => Attempts::Sequential,
            _ => Attempts::Overlapping,
        },
    };
    // Swarm reports no state during an election or a pause, so a round without a fault compares the tasks afterwards.
    let has_faults = matches!(plan, Plan::Faults(_));
    let services = snapshot
        .services
        .iter()
        .filter(|(_, service)| has_faults && !service.tasks.is_empty());
    let names = observer
        .probes
        .iter()
        .map(Probe::to_string)
        .chain(services.map(|(name, _)| format!("{SERVICE}{name}")));
    observer
        .now()
        .probes
        .extend(names.map(|name| (name, Vec::new())));
    let round = Round {
        run,
        observer: &observer,
        directory,
        replicas: &replicas,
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
    let act = async {
        round.start_probes().await?;
        match &plan {
            Plan::Ordinary(arguments) => round.ordinary(arguments, &snapshot, &statuses).await,
            Plan::Faults(faults) => round.faults(faults).await,
            Plan::Inapplicable(_) => Ok(Vec::new()),
        }
    };
    tokio::select! {
        result = act => result,
        error = observe => Err(error.into()),
    }
}

struct Round<'a> {
    run: &'a Run<'a>,
    observer: &'a Observer<'a>,
    directory: &'a Path,
    replicas: &'a BTreeMap<String, Vec<String>>,
}

impl Round<'_> {
    async fn start_probes(&self) -> Result<()> {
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
        Ok(())
    }

    /// Runs `ordinary.sh`, and records everything that it disturbed.
    async fn ordinary(
        &self,
        arguments: &[String],
        before: &Snapshot,
        statuses: &[NodeStatus],
    ) -> Result<Vec<String>> {
        self.observer
            .now()
            .note(Source::Step, format!("{}, without a fault", arguments[0]));
        let mut words = vec!["-c", include_str!("ordinary.sh"), "ordinary"];
        words.extend(arguments.iter().map(String::as_str));
        let outcome = self
            .run
            .program(
                Path::new("bash"),
                &words,
                self.directory,
                self.run.phase_timeout,
            )
            .await;
        // The round's own log replaces this one.
        let log = self.directory.join("work.log");
        fs::rename(self.directory.join(LOG), &log)?;
        let output = fs::read_to_string(&log)?;
        let last_line = output.trim().lines().next_back().unwrap_or_default();
        match outcome {
            Ok(Outcome::Passed) => {}
            Ok(_) => return Ok(vec![last_line.into()]),
            Err(_) => {
                let text = format!("the work failed: {last_line}; see work.log");
                self.observer.now().note(Source::Violation, text);
            }
        }
        sleep(self.observer.duration(AFTERMATH)).await;
        let limit = self.observer.duration(self.run.timeout.as_secs_f64());
        let (_, after, _) =
            failover::stable(&self.run.copy.context(), self.run.stage, limit).await?;
        let reports = statuses.iter().flat_map(|status| &status.follow);
        let addresses = reports.flat_map(|report| &report.addresses);
        let addresses = Vec::from_iter(addresses.map(|held| (held.service.as_str(), held.address)));
        let restarted = ordinary::Restarts::parse(&output, &addresses);
        let violations = ordinary::violations(&self.observer.now(), before, &after, &restarted);
        for text in violations {
            self.observer.now().note(Source::Violation, text);
        }
        self.require_probes().await?;
        Ok(Vec::new())
    }

    async fn faults(&self, faults: &Faults) -> Result<Vec<String>> {
        let skipped = match faults.during_rollout {
            true => self.interrupt_rollout(faults).await?,
            false => self.inject_and_restore(faults).await?,
        };
        if faults.must_recover == Some(false) {
            self.accept_if_advised().await?;
        }
        let limit = self.observer.duration(self.run.timeout.as_secs_f64());
        failover::wait_until_stable(&self.run.copy.context(), self.run.stage, limit).await?;
        self.require_probes().await?;
        Ok(skipped)
    }

    /// The rollout may stop at the fault. Repeating its command must finish it.
    async fn interrupt_rollout(&self, faults: &Faults) -> Result<Vec<String>> {
        let directory = self.directory.join("rollout");
        fs::create_dir_all(&directory)?;
        self.observer
            .now()
            .note(Source::Step, format!("hive {} &", ROLLOUT.join(" ")));
        let hive = self.run.copy.hive();
        let rollout = self
            .run
            .program(&hive, &ROLLOUT, &directory, self.run.phase_timeout);
        let (first, skipped) = tokio::join!(rollout, async {
            sleep(self.observer.duration(ROLLOUT_DELAY)).await;
            self.inject_and_restore(faults).await
        });
        let skipped = skipped?;
        if first.is_err() {
            self.hive(
                &["fault", "restore"]
                    .into_iter()
                    .chain(self.run.hosts())
                    .collect::<Vec<_>>(),
            )
            .await?;
            self.hive(&ROLLOUT).await?;
        }
        Ok(skipped)
    }

    /// After both replicas have failed, a volume may wait for the operator. The command that the status prints must work.
    async fn accept_if_advised(&self) -> Result<()> {
        if self.wait_for_probes(DETECTION).await.is_empty() {
            return Ok(());
        }
        for command in status::accept_commands(&status::problems(self.run.copy).await?) {
            self.hive(&command.split(' ').chain(["--yes"]).collect::<Vec<_>>())
                .await?;
        }
        Ok(())
    }

    async fn require_probes(&self) -> Result<()> {
        match self
            .wait_for_probes(self.run.timeout.as_secs_f64())
            .await
            .as_slice()
        {
            [] => Ok(()),
            down => Err(anyhow!("still down after the restore: {}", down.join(", ")).into()),
        }
    }

    /// Returns why faults were skipped.
    async fn inject_and_restore(&self, faults: &Faults) -> Result<Vec<String>> {
        let (mut injected, mut skipped) = (Vec::new(), Vec::new());
        let limit = self.run.timeout.as_secs_f64();
        for step in &faults.steps {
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
        let must_recover =
            (faults.must_recover).unwrap_or_else(|| schedule::must_recover(&injected));
        let seconds = if must_recover {
            limit - hold
        } else {
            DETECTION
        };
        let down = self
            .wait_for_probes_except(seconds, &faults.lost_volumes(self.replicas))
            .await;
        if must_recover && !down.is_empty() {
            self.observer.now().note(
                Source::Violation,
                format!("no recovery within {limit} s: {}", down.join(", ")),
            );
        }
        let mut hosts = self.run.hosts();
        hosts.retain(|host| {
            faults
                .steps
                .iter()
                .any(|step| step.arguments.iter().any(|word| word == host))
        });
        self.hive(&[&["fault", "restore", "--no-wait"][..], &hosts].concat())
            .await?;
        Ok(skipped)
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
        self.wait_for_probes_except(seconds, &[]).await
    }

    async fn wait_for_probes_except(&self, seconds: f64, ignored: &[String]) -> Vec<String> {
        let deadline = self.observer.now().seconds + seconds;
        loop {
            let mut down = self.observer.now().unsteady();
            down.retain(|probe| !ignored.contains(probe));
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
