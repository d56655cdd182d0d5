//! Pauses surplus resyncs, as [`hive_volumes::health::background`] decides.

use std::sync::Arc;
use std::time::Duration;

use hive_system::drbd;
use hive_volumes::Module;
use hive_volumes::health::background::paused_resyncs;
use tokio::time::sleep;

use crate::logging::notice;
use crate::volumes::drbd::read_proc;
use crate::volumes::host::Host;

const RESYNC_INTERVAL: Duration = Duration::from_secs(3);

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
