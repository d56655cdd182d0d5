//! What `crate::eviction` needs from the volumes.

use std::collections::BTreeMap;

use hive_inventory::follow::EVICTED;
use hive_volumes::Module;
use hive_volumes::record::document::CONFIG_PREFIX;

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

    /// The labels that evict the services with a volume on `peer`.
    pub(crate) fn volume_labels(&self, peer: &str) -> BTreeMap<String, Option<String>> {
        let cached = self.store.cached();
        let records = cached.records.volumes.values();
        records
            .filter(|record| {
                record.identity.module == Module::Drbd84 && record.state.part(peer).is_some()
            })
            .map(|record| {
                (
                    format!("{CONFIG_PREFIX}{}", record.identity.name),
                    Some(EVICTED.into()),
                )
            })
            .collect()
    }
}
