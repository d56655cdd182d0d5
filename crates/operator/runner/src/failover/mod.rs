//! Cuts the power of a host and times the recovery of each service.

mod outage;
mod snapshot;
#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use bollard::Docker;
use hive_context::context_folder::ContextFolder;
use hive_context::error::Result;
use hive_qemu::ScaledClock;
use hive_site::Stage;
use hive_ssh::cluster::Cluster;
use hive_ssh::{remote, ssh_files};
use hive_volumes::Module;
use tokio::time::{sleep, timeout};

use crate::fault;
pub use outage::{Event, Outage, Recovery};
use snapshot::Snapshot;

const POLL: Duration = Duration::from_secs(1);
const STABILITY_POLL: Duration = Duration::from_secs(5);
/// A request that was forwarded to the dead leader hangs for longer than the election takes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const CONNECT_SECONDS: u64 = 30;

/// The short name of the leader, if there is one.
pub(crate) async fn leader(context: &ContextFolder, stage: &Stage) -> Option<String> {
    let cluster = Cluster::connect(context, stage).await.ok()?;
    Snapshot::read(&cluster.manager().await.docker())
        .await
        .ok()?
        .leader
}

/// Waits until all nodes are ready, all tasks run and all replicas are up to date.
pub(crate) async fn wait_until_stable(
    context: &ContextFolder,
    stage: &Stage,
    limit: Duration,
) -> Result<()> {
    stable(context, stage, limit).await.map(drop)
}

async fn stable(
    context: &ContextFolder,
    stage: &Stage,
    limit: Duration,
) -> Result<(Cluster, Snapshot)> {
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
                    Ok(snapshot) => return Ok((cluster, snapshot)),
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

async fn check_stability(
    context: &ContextFolder,
    stage: &Stage,
    docker: &Docker,
) -> anyhow::Result<Snapshot> {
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
            let is_synced = volume.resource.as_ref().is_some_and(|resource| {
                resource.disk == "UpToDate"
                    && resource
                        .peers
                        .values()
                        .all(|peer| peer.connection == "Connected")
            });
            ensure!(is_synced, "volume {name} is not in sync on {}", host.name);
        }
    }
    Ok(snapshot)
}

/// Cuts the power of `host` in a stable stage and observes the swarm. The host stays off.
pub(crate) async fn measure(
    context: &ContextFolder,
    stage: &Stage,
    host: &str,
    limit: Duration,
) -> Result<Outage> {
    let (cluster, before) = stable(context, stage, limit).await?;
    let observer = before.managers.iter().find(|manager| *manager != host);
    let observer = observer
        .with_context(|| format!("{host} is the only manager"))?
        .clone();
    cluster.host(&observer).await?;
    let mut outage = Outage::new(host, before);
    // Swarm's timers run on the hosts' clock.
    let speed = ScaledClock::load(&context.vm_clock())?.map_or(1.0, |clock| clock.speed());
    fault::power_cut(context, host)?;
    let (start, mut has_responded) = (Instant::now(), false);
    let elapsed = || start.elapsed().mul_f64(speed);
    while elapsed() < limit && !outage.is_over() {
        sleep(POLL).await;
        if let Ok(link) = cluster.host(&observer).await
            && let Ok(Ok(snapshot)) = timeout(REQUEST_TIMEOUT, Snapshot::read(&link.docker())).await
        {
            outage.observe(elapsed().as_secs_f64(), snapshot);
            has_responded = true;
        }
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
