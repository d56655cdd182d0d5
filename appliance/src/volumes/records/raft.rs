//! Records through this host's own engine, which must be a manager.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hive_inventory::follow::EVICTED;
use hive_volumes::record::document::CONFIG_PREFIX;
use hive_volumes::relocation::Policy;
use hive_volumes::{Module, Record, State};
use tokio::sync::watch;
use tokio::time::Instant;

use super::error::{Error, Result};
use crate::swarm::{Engine, NodeEntry, Records, Written};
use crate::volumes::locks::locked;

/// While every live host responds. Only a silent one can be evicted, and Swarm takes far longer to mark a node down.
const NODES_MAX_AGE: Duration = Duration::from_secs(2);
/// `hive keys rotate drbd` replaces the config of a secret.
const SECRET_MAX_AGE: Duration = Duration::from_secs(30);

/// The result of one read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The records.
    pub records: Records,
    /// DRBD's shared secrets, by the name of their config.
    pub secrets: BTreeMap<String, String>,
    /// The hosts that are neither down nor evicted; `None` without DRBD 8.4 volumes.
    pub live: Option<BTreeSet<String>>,
}

/// Swarm's Raft store.
#[derive(Debug)]
pub struct Raft {
    engine: Arc<Engine>,
    secrets: Mutex<BTreeMap<String, (Instant, String)>>,
    live: Mutex<Option<(Instant, BTreeSet<String>)>>,
    silent: watch::Receiver<BTreeSet<String>>,
}

impl Raft {
    pub(super) fn new(engine: Arc<Engine>, silent: watch::Receiver<BTreeSet<String>>) -> Self {
        Self {
            engine,
            secrets: Mutex::default(),
            live: Mutex::default(),
            silent,
        }
    }

    /// Reads all records.
    pub async fn read(&self) -> Result<Snapshot> {
        let records = self.engine.volume_records().await.map_err(Error::Docker)?;
        let names = records.volumes.values().map(|r| &r.identity.secret);
        let mut secrets = BTreeMap::new();
        for name in names.collect::<BTreeSet<_>>() {
            if let Some(secret) = self.secret(name).await? {
                secrets.insert(name.clone(), secret);
            }
        }
        let is_pair = |record: &Record| record.identity.module == Module::Drbd84;
        let live = match records.volumes.values().any(is_pair) {
            true => Some(self.live().await?),
            false => None,
        };
        Ok(Snapshot {
            records,
            secrets,
            live,
        })
    }

    async fn live(&self) -> Result<BTreeSet<String>> {
        let now = Instant::now();
        let cached = locked(&self.live).clone();
        if let Some((time, live)) = cached
            && now - time < NODES_MAX_AGE
            && live.is_disjoint(&self.silent.borrow())
        {
            return Ok(live);
        }
        let live = live_hosts(&self.engine.nodes().await.map_err(Error::Docker)?);
        *locked(&self.live) = Some((now, live.clone()));
        Ok(live)
    }

    async fn secret(&self, name: &str) -> Result<Option<String>> {
        let cached = locked(&self.secrets).get(name).cloned();
        if let Some((time, secret)) = &cached
            && time.elapsed() < SECRET_MAX_AGE
        {
            return Ok(Some(secret.clone()));
        }
        let secret = self.engine.volume_secret(name).await;
        // The config is absent for a moment during a rotation.
        let secret = (secret.map_err(Error::Docker)?).or(cached.map(|(_, secret)| secret));
        if let Some(secret) = &secret {
            locked(&self.secrets).insert(name.to_owned(), (Instant::now(), secret.clone()));
        }
        Ok(secret)
    }

    /// Reads the policy.
    pub async fn policy(&self) -> Result<Policy> {
        self.engine.volume_policy().await.map_err(Error::Docker)
    }

    /// A compare-and-swap at the version of `record`.
    pub async fn write(&self, record: &Record, state: &State) -> Result<Written> {
        (self.engine.change_volume(record, state).await).map_err(Error::Docker)
    }

    /// Removes a record.
    pub async fn forget(&self, record: &Record) -> Result<()> {
        (self.engine.forget_volume(record).await).map_err(Error::Docker)
    }
}

/// Whether the leader has evicted the node. A leader of any release resets the labels.
pub fn is_evicted(node: &NodeEntry) -> bool {
    let mut labels = node.labels.iter();
    labels.any(|(name, value)| name.starts_with(CONFIG_PREFIX) && value == EVICTED)
}

/// A reinstalled host has two nodes for a while, and counts if either is up.
fn live_hosts(nodes: &[NodeEntry]) -> BTreeSet<String> {
    let up = nodes.iter().filter(|node| !node.down && !is_evicted(node));
    up.map(|node| node.host.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reinstalled_host_is_live_and_an_evicted_one_is_not() {
        let node = |id: &str, host: &str, down| NodeEntry {
            id: id.into(),
            host: host.into(),
            leader: false,
            down,
            labels: BTreeMap::new(),
        };
        let nodes = [
            node("1", "h0", true),
            node("2", "h0", false),
            node("3", "h1", true),
            NodeEntry {
                labels: [("hive.volume.db".into(), "unreachable".into())].into(),
                ..node("4", "h2", false)
            },
        ];
        assert_eq!(live_hosts(&nodes), BTreeSet::from(["h0".to_owned()]));
        assert!(hive_inventory::follow::EVICTION_LABEL.starts_with(CONFIG_PREFIX));
    }
}
