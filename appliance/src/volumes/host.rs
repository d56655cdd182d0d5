//! The state that reconciliation, the volume driver and the fence handler share.
//!
//! Whoever changes a volume takes its lock, reads its record, and only *then* observes the host. The lease protocol
//! depends on that order; see [`hive_volumes::lease`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use hive_inventory::disk::HIVED_PORT;
use hive_inventory::seed::MirroredDisk;
use hive_inventory::volumes::{PoolReport, VolumesReport};
use hive_volumes::Record;
use hive_volumes::health::findings::Findings;
use hive_volumes::inspection::{Inspection, Replica};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tracing::warn;

use super::drbd::Drbd;
use super::error::Result;
use super::executor::Executor;
use super::label_requests::Labeler;
use super::locks::{Held, Locks, locked};
use super::records::{Access, Store, short};
use super::storage::{Checksums, DiskFailures, FileSystems, Lvm, UserLists};
use crate::calendar;
use crate::membership::View;
use crate::membership::site::Hive;
use crate::paths::Paths;
use crate::peers::Questioner;
use crate::swarm::Engine;

/// The mirrored volumes of this host.
pub struct Host {
    me: String,
    pub(super) paths: Paths,
    pub(super) engine: Arc<Engine>,
    pub(super) executor: Executor,
    pub(super) store: Store,
    pub(super) drbd: Drbd,
    pub(super) lvm: Lvm,
    pub(super) file_systems: FileSystems,
    pub(super) users: UserLists,
    pub(super) report: watch::Sender<Option<VolumesReport>>,
    /// The hosts that are being evicted, whose labels are not reconciled.
    pub(super) evicted: Mutex<BTreeSet<String>>,
    /// The volumes that the driver is to mount before Docker asks.
    pub(super) early_mounts: watch::Sender<BTreeSet<String>>,
    pub(super) labeler: Labeler,
    pub(super) disk_failures: DiskFailures,
    pub(super) checksums: Checksums,
    /// Held from the check for free space until the snapshot exists.
    pub(super) resync_snapshot: tokio::sync::Mutex<()>,
    /// The policy's rate in MiB/s, as of the last resync or verify.
    pub(super) resync_min_rate: Mutex<Option<u64>>,
    /// Wakes the watcher of DRBD's state.
    pub(super) disk_failed: Notify,
    /// The first and the last mount attempt that found a peer down in the swarm.
    pub(super) absences: Mutex<BTreeMap<String, (Instant, Instant)>>,
    /// The Unix times at which dead file systems were unmounted, by instance ID.
    pub(super) remounts: Mutex<BTreeMap<String, Vec<u64>>>,
    pub(super) findings: Mutex<Findings>,
    /// The thin pools besides the one in `report`.
    pub(super) other_pools: Mutex<Vec<PoolReport>>,
    /// Wakes reconciliation, for the volumes in `due` or else for new records.
    pub(super) wake: Notify,
    due: Mutex<BTreeSet<String>>,
    locks: Locks,
}

impl Host {
    pub(super) fn new(
        paths: Paths,
        hive: &Hive,
        disk: Option<MirroredDisk>,
        view: watch::Receiver<View>,
    ) -> Result<Self> {
        let name = &hive.config.me;
        let peers = Questioner::new(name, &hive.hives, &hive.identity, HIVED_PORT, calendar::now);
        let peers = peers.map_err(super::records::Error::Peer)?;
        let engine = Engine::new(&paths, hive.options.clone(), hive.address, &hive.hives);
        let (engine, executor) = (Arc::new(engine), Executor::default());
        let access = Access::new(name, &hive.hives, &engine, peers, view, &paths);
        let (me, disk_failures) = (short(name), DiskFailures::new(&paths));
        if let Err(error) = disk_failures.restore() {
            warn!("{error}");
        }
        Ok(Self {
            drbd: Drbd::new(me, &paths, executor.clone()),
            lvm: Lvm::new(me, disk, executor.clone()),
            file_systems: FileSystems::new(&paths, executor.clone()),
            users: UserLists::new(&paths),
            store: Store::new(access, &paths),
            me: me.to_owned(),
            paths,
            engine,
            executor,
            report: watch::channel(None).0,
            evicted: Mutex::default(),
            early_mounts: watch::Sender::default(),
            labeler: Labeler::default(),
            disk_failures,
            checksums: Checksums::default(),
            resync_snapshot: tokio::sync::Mutex::default(),
            resync_min_rate: Mutex::default(),
            disk_failed: Notify::new(),
            absences: Mutex::default(),
            remounts: Mutex::default(),
            findings: Mutex::default(),
            other_pools: Mutex::default(),
            wake: Notify::new(),
            due: Mutex::default(),
            locks: Locks::default(),
        })
    }

    /// This host's short name.
    pub fn me(&self) -> &str {
        &self.me
    }

    /// The connections to Raft and to the other hosts.
    pub fn access(&self) -> &Access {
        &self.store.access
    }

    /// Waits for a volume's lock.
    pub async fn lock(&self, name: &str) -> Held {
        self.locks.lock(name).await
    }

    /// What the holder of that lock is doing.
    pub fn doing(&self, name: &str) -> Option<String> {
        self.locks.activity(name)
    }

    /// Requests a reconcile pass for a volume.
    pub fn look_again(&self, name: &str) {
        locked(&self.due).insert(name.to_owned());
        self.wake.notify_one();
    }

    /// The volumes for which a pass was requested since the last call.
    pub(super) fn take_due(&self) -> BTreeSet<String> {
        std::mem::take(&mut *locked(&self.due))
    }

    /// This host's report; `None` until the first pass.
    pub fn reports(&self) -> watch::Receiver<Option<VolumesReport>> {
        self.report.subscribe()
    }

    /// The past faults of this host's volumes.
    pub(crate) fn findings(&self) -> Findings {
        let (mut findings, cached) = (locked(&self.findings).clone(), self.store.cached());
        findings.retain(|name, _| cached.records.volumes.contains_key(name));
        findings
    }

    /// Whether `hived volumes down` has run. Volumes are left alone from then on.
    pub(super) fn is_stopping(&self) -> bool {
        stop_marker(&self.paths).exists()
    }

    /// Removes the flag of a failed disk. The replica may change from then on, so its checksum is discarded too.
    pub(super) fn clear_disk_failure(&self, record: &Record) -> Result<()> {
        let instance = &record.identity.birthmark;
        let cleared = self.disk_failures.clear(instance);
        self.checksums.discard(instance);
        Ok(cleared?)
    }

    /// Observes LVM, then DRBD.
    pub(super) async fn inspect(&self) -> Result<Inspection> {
        let mut inspection = Inspection {
            epoch: self.access().epoch()?,
            groups: self.lvm.all_groups().await?,
            ..Inspection::default()
        };
        for (name, record) in &self.store.cached().records.volumes {
            if record.state.part(self.me()).is_some()
                && let Ok(Some(resource)) = self.drbd.resource(record).await
            {
                // The handler sets the flag before DRBD lets the disk be attached again.
                let mut replica = Replica::from(&resource);
                if self.disk_failures.is_flagged(&record.identity.birthmark) {
                    replica = replica.after_disk_failure();
                }
                inspection.replicas.insert(name.clone(), replica);
            }
        }
        Ok(inspection)
    }
}

pub(super) fn stop_marker(paths: &Paths) -> PathBuf {
    paths.volumes_now.join("down")
}

#[cfg(test)]
pub(super) mod tests {
    use std::path::Path;

    use hive_inventory::seed::Seed;

    use super::*;
    use crate::membership::site::{Place, place};
    use crate::peers::sample::Authority;

    /// The first of three hosts, with its files below `root`. It is not in a swarm.
    pub fn host(root: &Path) -> Arc<Host> {
        let seed = r#"{"version":2,"site":"s","stage":"private","host":"h0.s","peers":[
            {"host":"h0.s","address":"127.0.0.1","member":"manager"},
            {"host":"h1.s","address":"127.0.0.2","member":"manager"},
            {"host":"h2.s","address":"127.0.0.3","member":"worker"}]}"#;
        let mut seed = Seed::from_json(seed).unwrap();
        seed.identity = Some(Authority::new("s").identity("h0.s").identity);
        let Place::Hive(hive) = place(Some(&seed)) else {
            panic!("h0 is a swarm node");
        };
        let view = watch::channel(View::default()).1;
        Arc::new(Host::new(Paths::below(root), &hive, None, view).unwrap())
    }

    #[tokio::test]
    async fn outside_the_swarm_only_the_cached_records_are_known() {
        let dir = tempfile::tempdir().unwrap();
        let path = Paths::below(dir.path()).volumes_kept;
        let cache = include_bytes!("records/cache-1.json");
        crate::durable::store_secret(&path, cache).unwrap();
        let host = host(dir.path());
        let error = host.store.get("web").await.unwrap_err().to_string();
        assert!(error.contains("not in the site's swarm"), "{error}");
        let expected = super::super::sample::mesh("web", 1);
        assert_eq!(host.store.cached_record("web"), Some(expected));
        assert_eq!(host.me(), "h0");
    }
}
