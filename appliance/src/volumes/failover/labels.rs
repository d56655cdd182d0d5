//! The leader keeps the node labels that [`hive_volumes::sets::labels`] decides on, and publishes which services can
//! fail over.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bollard::models::{EventMessage, EventMessageTypeEnum};
use hive_membership::Action;
use hive_volumes::relocation::POLICY_CONFIG;
use hive_volumes::sets::{Availability, labels, readiness};
use tokio::time::{Instant, sleep, timeout};
use tracing::info;

use crate::volumes::error::{Error, Result};
use crate::volumes::host::Host;
use crate::volumes::locks::locked;

/// Between passes that no event causes.
const INTERVAL: Duration = Duration::from_secs(15);
/// After a pass that failed, as during an election.
const RETRY: Duration = Duration::from_secs(1);
/// Combines the events of one deployment.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
const EVENTS_RETRY: Duration = Duration::from_secs(5);

/// Runs until the process exits.
pub async fn run(host: Arc<Host>) {
    tokio::spawn(watch_events(Arc::clone(&host)));
    loop {
        let error = pass(&host).await.err().map(|error| error.to_string());
        let interval = if error.is_some() { RETRY } else { INTERVAL };
        host.labeler.set_error(error);
        sleep(MIN_INTERVAL).await;
        let _ = timeout(interval, host.labeler.woken()).await;
    }
}

async fn watch_events(host: Arc<Host>) {
    let on_event = |event: EventMessage| {
        let name = event.actor.and_then(|a| a.attributes?.remove("name"));
        if event.typ != Some(EventMessageTypeEnum::CONFIG) || name.as_deref() == Some(POLICY_CONFIG)
        {
            host.labeler.wake();
        }
    };
    loop {
        // Other requests to Docker report the same error.
        let _ = (host.engine)
            .watch(&["config", "node", "service"], &on_event)
            .await;
        sleep(EVENTS_RETRY).await;
    }
}

/// Whether this host is the swarm's leader.
async fn is_leader(host: &Host) -> Result<bool> {
    let Some((own, true)) = host.access().node() else {
        return Ok(false);
    };
    let nodes = host.engine.nodes().await.map_err(Error::Docker)?;
    Ok(nodes.iter().any(|node| node.leader && node.id == own))
}

async fn pass(host: &Host) -> Result<()> {
    if !is_leader(host).await? {
        // Readers ignore an old file, so one that cannot be removed does no harm.
        let _ = fs::remove_file(readiness_file(host));
        return Ok(());
    }
    let records = &host.store.read(Instant::now()).await?.records;
    let epoch = host.access().epoch()?;
    let read = (host.engine).volume_cluster(records, epoch, labels::needs_tasks);
    let mut cluster = read.await.map_err(Error::Docker)?;
    let is_evicted = |name: &str| locked(&host.evicted).contains(name);
    for node in (cluster.nodes.iter_mut()).filter(|node| is_evicted(&node.host)) {
        node.availability = Availability::Down;
    }
    for update in labels::updates(&cluster, records.unreadable.is_empty()) {
        if !is_evicted(&update.host) {
            let (node, labels) = (update.node, update.labels);
            info!("labels of {}: {labels:?}", update.host);
            let action = Action::Label { node, labels };
            host.engine.act(&action).await.map_err(Error::Docker)?;
        }
    }
    let single_host = host
        .engine
        .single_host_services()
        .await
        .map_err(Error::Docker)?;
    publish(host, &readiness::reported(&cluster, &single_host))
}

fn readiness_file(host: &Host) -> PathBuf {
    host.paths.status.with_file_name(readiness::FILE_NAME)
}

/// Writes the readiness of the services for the metrics.
fn publish(host: &Host, services: &[readiness::Readiness]) -> Result<()> {
    let path = readiness_file(host);
    let temporary = path.with_extension("new");
    let written = serde_json::to_vec(services).map_err(std::io::Error::from);
    (written.and_then(|json| fs::write(&temporary, json)))
        .and_then(|()| fs::rename(&temporary, &path))
        .map_err(|source| Error::Readiness { path, source })
}
