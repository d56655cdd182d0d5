//! The operator's requests: `hived volumes request`.

use std::sync::Arc;
use std::time::Duration;

use hive_system::lvm;
use hive_volumes::inspection::{Inspection, Request};
use hive_volumes::repair::{self, Action};
use hive_volumes::seen::DiskState;
use hive_volumes::storage::{self, Kind, MAX_POOL_USAGE, SnapshotName};
use hive_volumes::upkeep::Step;
use hive_volumes::{Record, VolumeName};
use tokio::time::timeout;

use crate::calendar;
use crate::logging::notice;
use crate::swarm::Written;
use crate::volumes::error::Error;
use crate::volumes::host::Host;
use crate::volumes::reconcile::{self, observe};
use crate::volumes::records;
use crate::volumes::storage::Error as StorageError;

/// How long to wait for the volume's lock.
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
    #[error("{action}: {cause}")]
    Action { action: String, cause: Error },
    #[error(transparent)]
    Records(#[from] records::Error),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Failed(#[from] Error),
}

/// Serves a request, and reports the state afterwards.
pub(crate) async fn serve(host: Arc<Host>, request: Request) -> Result<Inspection, RequestError> {
    match &request {
        Request::Inspect => {}
        Request::Accept { volume, snapshot } => {
            let accepted = accept(&host, volume, snapshot.as_ref()).await;
            host.look_again(volume.as_str());
            accepted?;
        }
        Request::CreateSnapshot { volume, snapshot } => {
            create_snapshot(&host, volume, snapshot).await?;
        }
        Request::DeleteSnapshot { volume, snapshot } => {
            delete_snapshot(&host, volume, snapshot).await?;
        }
        _ => return Err(RequestError::Unsupported),
    }
    Ok(host.inspect().await?)
}

async fn required(host: &Host, volume: &VolumeName) -> Result<Record, RequestError> {
    let record = host.store.get(volume.as_str()).await?;
    record.ok_or_else(|| RequestError::NoVolume(volume.clone()))
}

async fn accept(
    host: &Host,
    volume: &VolumeName,
    snapshot: Option<&SnapshotName>,
) -> Result<(), RequestError> {
    let before = observe::quick(host, &required(host, volume).await?).await?;
    // The holder of a primary's lock may be waiting for the I/O that this request unfreezes.
    let held = match before.resource.is_some_and(|resource| resource.primary) {
        true => None,
        false => {
            let held = timeout(TIMEOUT, host.lock(volume.as_str())).await;
            Some(held.map_err(|_| RequestError::Concurrent)?)
        }
    };
    let mut record = required(host, volume).await?;
    let epoch = host.access().epoch()?;
    let seen = observe::full(host, &record).await?;
    let group = host.lvm.group(&record).await?;
    if held.is_none() && !seen.resource.as_ref().is_some_and(|r| r.primary) {
        return Err(RequestError::Concurrent);
    }
    for action in repair::accept(&record, host.me(), epoch, &seen, &group, snapshot)? {
        if let Some(held) = &held {
            held.says(action.to_string());
        }
        if let Action::Step(Step::Write(state)) = action {
            if host.store.write(&record, &state).await? == Written::Overtaken {
                return Err(RequestError::Concurrent);
            }
            record.state = *state;
            host.clear_disk_failure(&record)?;
        } else {
            let result = reconcile::repair::execute(host, &record, &action).await;
            let action = action.to_string();
            result.map_err(|cause| RequestError::Action { action, cause })?;
        }
    }
    let source = snapshot.map_or("replica".to_owned(), |name| format!("snapshot {name}"));
    notice!(
        event = "accepted",
        %volume,
        "volume {volume}: the operator accepted this host's {source}."
    );
    Ok(())
}

async fn create_snapshot(
    host: &Host,
    volume: &VolumeName,
    snapshot: &SnapshotName,
) -> Result<(), RequestError> {
    let record = required(host, volume).await?;
    let (identity, name) = (&record.identity, volume.as_str());
    let seen = observe::quick(host, &record).await?;
    let is_current =
        (seen.resource.as_ref()).is_some_and(|r| r.disk == DiskState::UpToDate && !r.suspended);
    let group = host.lvm.group(&record).await?;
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
        host.file_systems.sync(volume).await?;
    }
    let (instance, created) = (identity.tag(), storage::created_tag(calendar::now()));
    let create = lvm::snapshot(
        &identity.group,
        name,
        &target,
        &[&instance, &created],
        false,
    );
    Ok(host.lvm.change(name, create).await?)
}

/// Works without a record, since a snapshot can outlive its volume on a host that was off.
async fn delete_snapshot(
    host: &Host,
    volume: &VolumeName,
    snapshot: &SnapshotName,
) -> Result<(), RequestError> {
    let target = snapshot.logical_volume(volume.as_str());
    let mut groups = host.lvm.all_groups().await?.into_iter();
    let found = groups.find(|(_, group)| group.get(&target).is_some());
    let (group, _) = found.ok_or_else(|| RequestError::NoSnapshot(snapshot.clone()))?;
    let remove = lvm::remove(&group, &target);
    host.lvm.change(volume.as_str(), remove).await?;
    host.look_again(volume.as_str());
    Ok(())
}
