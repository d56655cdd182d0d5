//! The operator's requests: `hived volumes request`.

use std::sync::Arc;
use std::time::Duration;

use hive_system::{Program, lvm};
use hive_volumes::inspection::{Inspection, Replica, Request};
use hive_volumes::repair::{self, Action};
use hive_volumes::seen::DiskState;
use hive_volumes::storage::{self, Kind, MAX_POOL_USAGE, SnapshotName};
use hive_volumes::upkeep::Step;
use hive_volumes::{Record, VolumeName};
use tokio::time::timeout;

use super::host::Host;
use crate::calendar;
use crate::swarm::Written;

/// How long to wait for the volume's lock, and for a file system to be flushed.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error(transparent)]
    Refused(#[from] repair::Refusal),
    #[error("the swarm has no mirrored volume {0}")]
    NoVolume(VolumeName),
    #[error("this host has no snapshot {0} of the volume")]
    NoSnapshot(SnapshotName),
    #[error("snapshot {0} already exists, or its name is reserved; choose another")]
    NameTaken(SnapshotName),
    #[error("the replica on this host is not up to date")]
    NotUpToDate,
    #[error("the thin pool is more than {}% full; free space in it first", MAX_POOL_USAGE / 100)]
    PoolFull,
    #[error("the volume changed during the request; run the command again")]
    Concurrent,
    #[error("this release does not support the request; run `hive upgrade`")]
    Unsupported,
    /// The message of a program, the swarm or the kernel.
    #[error("{0}")]
    Failed(String),
}

impl From<String> for RequestError {
    fn from(message: String) -> Self {
        Self::Failed(message)
    }
}

impl Host {
    /// Serves a request, and reports the state afterwards.
    pub(crate) async fn request(
        self: Arc<Self>,
        request: Request,
    ) -> Result<Inspection, RequestError> {
        match &request {
            Request::Inspect => {}
            Request::Accept { volume, snapshot } => {
                let accepted = self.accept(volume, snapshot.as_ref()).await;
                self.look_again(volume.as_str());
                accepted?;
            }
            Request::CreateSnapshot { volume, snapshot } => {
                self.create_snapshot(volume, snapshot).await?;
            }
            Request::DeleteSnapshot { volume, snapshot } => {
                self.delete_snapshot(volume, snapshot).await?;
            }
            _ => return Err(RequestError::Unsupported),
        }
        Ok(self.inspect().await?)
    }

    /// Observes LVM, then DRBD.
    pub(super) async fn inspect(&self) -> Result<Inspection, String> {
        let mut inspection = Inspection {
            epoch: self.access().epoch()?,
            groups: self.all_groups().await?,
            ..Inspection::default()
        };
        for (name, record) in &self.latest().records.volumes {
            if record.state.part(self.me()).is_some()
                && let Ok(Some(resource)) = self.resource(record).await
            {
                let replica = Replica::from(&resource);
                inspection.replicas.insert(name.clone(), replica);
            }
        }
        Ok(inspection)
    }

    async fn required(&self, volume: &VolumeName) -> Result<Record, RequestError> {
        let record = self.record(volume.as_str()).await?;
        record.ok_or_else(|| RequestError::NoVolume(volume.clone()))
    }

    async fn accept(
        &self,
        volume: &VolumeName,
        snapshot: Option<&SnapshotName>,
    ) -> Result<(), RequestError> {
        let before = self.glance(&self.required(volume).await?).await?;
        // The holder of a primary's lock may be waiting for the I/O that this request unfreezes.
        let held = match before.resource.is_some_and(|resource| resource.primary) {
            true => None,
            false => {
                let held = timeout(TIMEOUT, self.lock(volume.as_str())).await;
                Some(held.map_err(|_| RequestError::Concurrent)?)
            }
        };
        let mut record = self.required(volume).await?;
        let epoch = self.access().epoch()?;
        let seen = self.look(&record).await?;
        let group = self.group_lately(&record).await?;
        if held.is_none() && !seen.resource.as_ref().is_some_and(|r| r.primary) {
            return Err(RequestError::Concurrent);
        }
        for action in repair::accept(&record, self.me(), epoch, &seen, &group, snapshot)? {
            if let Some(held) = &held {
                held.says(action.to_string());
            }
            if let Action::Step(Step::Write(state)) = action {
                if self.write(&record, &state).await? == Written::Overtaken {
                    return Err(RequestError::Concurrent);
                }
                record.state = *state;
            } else {
                let done = self.repair(&record, &action).await;
                done.map_err(|error| format!("{action}: {error}"))?;
            }
        }
        let source = snapshot.map_or("replica".to_owned(), |name| format!("snapshot {name}"));
        eprintln!(
            "<5>hived: volume {volume}: the operator accepted this host's {source}. EVENT=accepted VOLUME={volume}"
        );
        Ok(())
    }

    async fn create_snapshot(
        &self,
        volume: &VolumeName,
        snapshot: &SnapshotName,
    ) -> Result<(), RequestError> {
        let record = self.required(volume).await?;
        let (identity, name) = (&record.identity, volume.as_str());
        let seen = self.glance(&record).await?;
        let is_current =
            (seen.resource.as_ref()).is_some_and(|r| r.disk == DiskState::UpToDate && !r.suspended);
        let group = self.group_lately(&record).await?;
        let target = snapshot.logical_volume(name);
        if !is_current {
            return Err(RequestError::NotUpToDate);
        }
        if snapshot.kind() != Kind::Manual || group.get(&target).is_some() {
            return Err(RequestError::NameTaken(snapshot.clone()));
        }
        if !group.has_space(&identity.pool, 0) {
            return Err(RequestError::PoolFull);
        }
        if seen.mount.is_some() {
            // As for backups, no freeze: a crash before the thaw would block the service indefinitely.
            let sync = Program::new("sync").arg("--file-system");
            let sync = sync.arg(self.mount_point(volume));
            self.bench.run(sync, TIMEOUT).await?;
        }
        let (instance, created) = (identity.tag(), storage::created_tag(calendar::now()));
        let create = lvm::snapshot(
            &identity.group,
            name,
            &target,
            &[&instance, &created],
            false,
        );
        Ok(self.change_backing(name, create).await?)
    }

    /// Works without a record, since a snapshot can outlive its volume on a host that was off.
    async fn delete_snapshot(
        &self,
        volume: &VolumeName,
        snapshot: &SnapshotName,
    ) -> Result<(), RequestError> {
        let target = snapshot.logical_volume(volume.as_str());
        let mut groups = self.all_groups().await?.into_iter();
        let found = groups.find(|(_, group)| group.get(&target).is_some());
        let (group, _) = found.ok_or_else(|| RequestError::NoSnapshot(snapshot.clone()))?;
        let remove = lvm::remove(&group, &target);
        self.change_backing(volume.as_str(), remove).await?;
        self.look_again(volume.as_str());
        Ok(())
    }
}
