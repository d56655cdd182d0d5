//! What `crate::eviction` needs from the volumes.

use std::collections::BTreeSet;

use hive_volumes::sets::Cluster;
use hive_volumes::{Module, Record, replicas};
use tokio::time::Instant;
use tracing::warn;

use super::takeover;
use crate::paths::Paths;
use crate::swarm::Engine;
use crate::volumes::drbd::sockets;
use crate::volumes::host::Host;
use crate::volumes::locks::locked;

impl Host {
    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }

    pub(crate) fn paths(&self) -> &Paths {
        &self.paths
    }

    /// Starts the grace period before a takeover from `peer`, even while the swarm has no leader.
    pub(crate) fn record_absence(&self, peer: &str) {
        takeover::record_absence(self, peer);
    }

    /// Stops reconciling the labels of `peer`, which would undo its eviction.
    pub(crate) fn begin_eviction(&self, peer: &str) {
        locked(&self.evicted).insert(peer.to_owned());
    }

    /// Reconciles the labels of `peer` again.
    pub(crate) fn end_eviction(&self, peer: &str) {
        locked(&self.evicted).remove(peer);
        self.wake.notify_one();
        self.reconcile_labels();
    }

    /// Resets the DRBD 8.4 connections with `peer`. As after any network failure, DRBD reconnects by itself.
    pub(crate) async fn close_replication(&self, peer: &str) {
        let cached = self.store.cached();
        let shared = cached.records.volumes.values().filter(|record| {
            record.identity.module == Module::Drbd84
                && record.state.part(self.me()).is_some()
                && replicas::peer(&record.state, self.me()) == Some(peer)
        });
        let ports = Vec::from_iter(shared.map(|record| record.identity.port()));
        let found = self.access().addresses().find(|(name, _)| *name == peer);
        let Some((_, address)) = found.filter(|_| !ports.is_empty()) else {
            return;
        };
        let close = sockets::close(address, &ports);
        if let Err(error) = self.executor.run(close, takeover::CLOSE_TIMEOUT).await {
            warn!("closing DRBD's connections with {peer}: {error}");
        }
    }

    /// The current records of these volumes, or none if Raft does not respond.
    pub(crate) async fn read_records(&self, names: &BTreeSet<String>) -> Vec<Record> {
        let snapshot = self.store.read(Instant::now()).await.unwrap_or_default();
        let records = names.iter().map(|name| snapshot.records.volumes.get(name));
        records.flatten().cloned().collect()
    }

    /// Requests that the driver mount a volume for the tasks that are moving here.
    pub(crate) fn mount_early(&self, name: &str) {
        self.early_mounts.send_modify(|names| {
            names.insert(name.to_owned());
        });
    }

    /// Requests a pass over the node labels.
    pub(crate) fn reconcile_labels(&self) {
        self.labeler.wake();
    }

    /// The nodes and services, with the cached volume records.
    pub(crate) async fn cluster(&self) -> Result<Cluster, String> {
        let epoch = self.access().epoch().map_err(|error| error.to_string())?;
        let cached = self.store.cached();
        (self
            .engine
            .volume_cluster(&cached.records, epoch, |_| false))
        .await
    }
}
