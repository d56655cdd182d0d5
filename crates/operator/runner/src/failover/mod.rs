//! Cuts the power of a host, and measures the recovery of each service and what clients see meanwhile.

mod cut;
mod gap;
mod outage;
pub mod probe;
pub(crate) mod snapshot;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use bollard::Docker;
use hive_context::context_folder::ContextFolder;
use hive_context::error::Result;
use hive_inventory::node::NodeStatus;
use hive_inventory::volumes::VolumeReport;
use hive_qemu::ScaledClock;
use hive_site::Stage;
use hive_ssh::cluster::Cluster;
use hive_ssh::{remote, ssh_files};
use hive_volumes::Module;
use hive_volumes::freshness::Replicas;
use tokio::time::{sleep, timeout};

use crate::fault;
pub use cut::Cut;
pub use gap::Gap;
pub use outage::{Event, Outage, Recovery};
use probe::{Attempts, Probe, Running};
pub(crate) use snapshot::Snapshot;

const POLL: Duration = Duration::from_secs(1);
const STABILITY_POLL: Duration = Duration::from_secs(5);
/// A request that was forwarded to the dead leader hangs for longer than the election takes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const CONNECT_SECONDS: u64 = 30;
/// Seconds on the hosts' clock in which a probe must succeed once before the cut.
const PROBE_START: f64 = 30.0;
const PROBE_LOG: &str = "probes.log";

/// The short name of the host that `cut` means now. The hosts in `done` were cut before.
pub(crate) async fn choose(
    context: &ContextFolder,
    stage: &Stage,
    cut: &Cut,
    done: &[String],
) -> String {
    let read = async {
        matches!(cut, Cut::Leader | Cut::Follower).then_some(())?;
        let cluster = Cluster::connect(context, stage).await.ok()?;
        Snapshot::read(&cluster.manager().await.docker()).await.ok()
    };
    let hosts = Vec::from_iter(stage.hosts().iter().map(|host| host.short_name()));
    cut.choose(&read.await.unwrap_or_default(), &hosts, done)
}

/// Waits until all nodes are ready, all tasks run and all replicas are up to date.
pub(crate) async fn wait_until_stable(
    context: &ContextFolder,
    stage: &Stage,
    limit: Duration,
) -> Result<()> {
    stable(context, stage, limit).await.map(drop)
}

pub(crate) async fn stable(
    context: &ContextFolder,
    stage: &Stage,
    limit: Duration,
) -> Result<(Cluster, Snapshot, Vec<NodeStatus>)> {
    let (start, mut connection) = (Instant::now(), None);
    loop {
        let connected = match connection.take() {
            Some(cluster) => Ok(cluster),
            None => Cluster::connect(context, stage).await,
        };
        let error = match connected {
            Ok(cluster) => {
                let manager = cluster.manager().await;
                match check_stability(context, stage, &manager.docker()).await {
                    Ok((snapshot, hosts)) => return Ok((cluster, snapshot, hosts)),
                    Err(error) => {
                        connection = manager.is_up().then_some(cluster);
                        error.into()
                    }
                }
            }
            Err(error) => error,
        };
        if start.elapsed() > limit {
            return Err(error.about(&format!(
                "the stage is not stable after {} s",
                limit.as_secs()
            )));
        }
        sleep(STABILITY_POLL).await;
    }
}

/// Whether a replica is up to date and connected to all its peers.
pub(crate) fn is_synced(volume: &VolumeReport) -> bool {
    // The name matters only among several reports.
    let host = "";
    let replicas = Replicas::from_iter([(host, volume)]);
    replicas.is_current(host) && replicas.is_fully_connected(host)
}

async fn check_stability(
    context: &ContextFolder,
    stage: &Stage,
    docker: &Docker,
) -> anyhow::Result<(Snapshot, Vec<NodeStatus>)> {
    let snapshot = Snapshot::read(docker).await?;
    snapshot.check_stability()?;
    for (name, record) in hive_records::list(docker).await?.volumes {
        let state = &record.state;
        let is_current = state
            .copies()
            .all(|host| state.lease.current.contains(host));
        ensure!(
            is_current || record.identity.module != Module::Drbd84,
            "volume {name} has an outdated replica"
        );
    }
    let mut hosts = Vec::new();
    for host in stage.hosts() {
        let status = remote::status_soon(
            &ssh_files::config_file(context),
            &host.name,
            CONNECT_SECONDS,
        )
        .await?;
        ensure!(status.ready, "{} is not ready", host.name);
        let volumes = status.volumes.iter().flat_map(|report| &report.volumes);
        for (name, volume) in volumes.filter(|(_, volume)| volume.part == "copy") {
            ensure!(
                is_synced(volume),
                "volume {name} is not in sync on {}",
                host.name
            );
        }
        hosts.push(status);
    }
    Ok((snapshot, hosts))
}

/// Cuts the power of `host` in a stable stage, and observes the swarm and the probes. The host stays off.
pub(crate) async fn measure(
    context: &ContextFolder,
    stage: &Stage,
    host: &str,
    scripts: &[Probe],
    results: &Path,
    limit: Duration,
) -> Result<Outage> {
    let (cluster, before, statuses) = stable(context, stage, limit).await?;
    let observer = before.managers.iter().find(|manager| *manager != host);
    let observer = observer
        .with_context(|| format!("{host} is the only manager"))?
        .clone();
    cluster.host(&observer).await?;
    // Swarm's timers run on the hosts' clock.
    let speed = ScaledClock::load(&context.vm_clock())?.map_or(1.0, |clock| clock.speed());

    let mut probes = Vec::from_iter(probe::built_in(&statuses));
    probes.extend_from_slice(scripts);
    let mut running = Running::new();
    // The host that will be cut takes part, because only it can write to the volumes that it has mounted.
    for node in before.nodes.keys().filter(|_| !probes.is_empty()) {
        let program = probe::program(&probes, *node == observer, Attempts::Overlapping)?;
        let program = shlex::try_quote(&program).context("quoting the probes")?;
        let (config, words) = (
            ssh_files::config_file(context),
            ["sudo -n bash -c", &program],
        );
        let ssh = remote::on_host(&config, node, CONNECT_SECONDS, &words);
        running.start(remote::kept(&ssh), &results.join(PROBE_LOG))?;
    }
    let mut outage = Outage::new(host, before);
    outage.probes = first_successes(probes, &running, speed).await?;

    fault::power_cut(context, host)?;
    let (start, mut has_responded) = (Instant::now(), false);
    let seconds = |at: Instant| at.saturating_duration_since(start).as_secs_f64() * speed;
    while seconds(Instant::now()) < limit.as_secs_f64() && !outage.is_over() {
        sleep(POLL).await;
        if let Ok(link) = cluster.host(&observer).await
            && let Ok(Ok(snapshot)) = timeout(REQUEST_TIMEOUT, Snapshot::read(&link.docker())).await
        {
            outage.observe(seconds(Instant::now()), snapshot);
            has_responded = true;
        }
        let now = seconds(Instant::now());
        for (number, at) in running.successes() {
            if let Some(gap) = outage.probes.get_mut(number) {
                gap.succeed(seconds(at));
            }
        }
        outage.probes.iter_mut().for_each(|gap| gap.advance(now));
    }
    match has_responded {
        true => Ok(outage),
        false => Err(anyhow!(
            "the swarm did not respond on {observer} within {} s",
            limit.as_secs()
        )
        .into()),
    }
}

/// Waits until each probe has succeeded. Only an address may fail, because its network can be out of the client's reach.
async fn first_successes(
    probes: Vec<Probe>,
    running: &Running,
    speed: f64,
) -> anyhow::Result<Vec<Gap>> {
    let (start, mut worked) = (Instant::now(), BTreeSet::new());
    while worked.len() < probes.len() && start.elapsed().as_secs_f64() * speed < PROBE_START {
        sleep(POLL).await;
        worked.extend(running.successes().map(|(number, _)| number));
    }
    let gap = |(number, probe)| {
        let has_worked = worked.contains(&number);
        ensure!(
            has_worked || matches!(probe, Probe::Address { .. }),
            "the probe of {probe} fails before the power cut; see {PROBE_LOG}"
        );
        Ok(Gap::new(probe, has_worked))
    };
    probes.into_iter().enumerate().map(gap).collect()
}
