//! Sets the rate of resyncs, and pauses surplus ones as [`hive_volumes::health::background`] decides.

use std::sync::Arc;
use std::time::Duration;

use hive_system::drbd;
use hive_volumes::Module;
use hive_volumes::health::background::paused_resyncs;
use tokio::time::sleep;
use tracing::info;

use crate::logging::notice;
use crate::volumes::drbd::read_proc;
use crate::volumes::host::Host;
use crate::volumes::locks::locked;

const RESYNC_INTERVAL: Duration = Duration::from_secs(3);
const POLICY_INTERVAL: Duration = Duration::from_secs(10);

/// Reads the policy's resync rate while a resync or a verify runs, until the process exits. Reconciliation applies it
/// with the resource files.
pub async fn follow_resync_rate(host: Arc<Host>) {
    loop {
        sleep(POLICY_INTERVAL).await;
        let is_needed = host.report.borrow().as_ref().is_some_and(|report| {
            let resources = (report.volumes.values()).filter_map(|v| v.resource.as_ref());
            let mut peers = resources.flat_map(|resource| resource.peers.values());
            peers.any(|peer| matches!(&*peer.connection, "SyncSource" | "SyncTarget" | "Verifying"))
        });
        // The node status reports why Raft is unavailable.
        if is_needed && let Ok(policy) = host.access().policy().await {
            let rate = policy.resync_min_rate;
            if std::mem::replace(&mut *locked(&host.resync_min_rate), rate) != rate {
                let rate = rate.map_or("the default".into(), |rate| format!("{rate} MiB/s"));
                info!("setting the minimum resync rate to {rate}");
            }
        }
    }
}

/// Runs until the process exits.
pub async fn limit_resyncs(host: Arc<Host>) {
    loop {
        sleep(RESYNC_INTERVAL).await;
        let Ok(status) = read_proc() else { continue };
        let paused = paused_resyncs(&status.resources);
        for (name, record) in &host.store.cached().records.volumes {
            let (minor, is_pair) = (record.identity.id, record.identity.module == Module::Drbd84);
            let is_paused = status.activities.get(&minor).map(|a| a.is_paused);
            let command = match (is_paused.filter(|_| is_pair), paused.contains(&minor)) {
                (Some(false), true) => drbd::pause_sync(name),
                (Some(true), false) => drbd::resume_sync(name),
                _ => continue,
            };
            if let Err(error) = host.drbd.run(command).await {
                notice!("volume {name}: {error}");
            }
        }
    }
}
