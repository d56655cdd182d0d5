//! What `crate::eviction` needs from the volumes.

use hive_volumes::sets::Cluster;

use super::takeover;
use crate::paths::Paths;
use crate::swarm::Engine;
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
