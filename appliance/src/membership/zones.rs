//! The hosts' zones, over which the leader spreads the managers. The CLI stores them in the placement policy.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hive_membership::Local;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::swarm::Engine;

const INTERVAL: Duration = Duration::from_secs(60);

/// Reads the zones in the background.
#[derive(Default)]
pub struct Zones {
    reading: Option<JoinHandle<Option<BTreeMap<String, String>>>>,
    read_at: Option<Instant>,
}

impl Zones {
    /// The zones by host, when a read has succeeded. Every manager reads them, so that it has them once it leads.
    pub async fn poll(
        &mut self,
        local: &Local,
        engine: &Arc<Engine>,
    ) -> Option<BTreeMap<String, String>> {
        if let Some(reading) = self.reading.take_if(|reading| reading.is_finished()) {
            return reading.await.ok()?;
        }
        let has_quorum = matches!(
            local,
            Local::Manager {
                quorum: Some(_),
                ..
            }
        );
        let is_due = self.read_at.is_none_or(|at| at.elapsed() >= INTERVAL);
        if has_quorum && is_due && self.reading.is_none() {
            let engine = Arc::clone(engine);
            let read = async move { Some(engine.volume_policy().await.ok()?.zones) };
            (self.reading, self.read_at) = (Some(tokio::spawn(read)), Some(Instant::now()));
        }
        None
    }
}
