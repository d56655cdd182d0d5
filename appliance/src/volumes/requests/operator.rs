//! The operator's requests: `hived volumes request`.

use std::sync::Arc;
use std::time::Duration;

use hive_snapshots::freeze;
use hive_system::{Program, lvm};
use hive_volumes::inspection::{Inspection, Request};
use hive_volumes::repair::{self, Action, Refusal};
use hive_volumes::seen::DiskState;
use hive_volumes::storage::{self, INCONSISTENT_TAG, Kind, MAX_POOL_USAGE, SnapshotName};
use hive_volumes::switch::{self, Replaced};
use hive_volumes::upkeep::Step;
use hive_volumes::{Module, Record, VolumeName};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use crate::calendar;
use crate::logging::notice;
use crate::swarm::Written;
use crate::volumes::error::Error;
use crate::volumes::host::Host;
use crate::volumes::reconcile::{self, observe, role};
use crate::volumes::records;
use crate::volumes::storage::Error as StorageError;
use crate::volumes::storage::overwrite::overwrite;

/// How long to wait for the volume's lock.
const TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Held while snapshots are created, so that a failed request deletes only its own.
static CREATING: Mutex<()> = Mutex::const_new(());

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error(transparent)]
    Refused(#[from] Refusal),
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
    /// The CLI shows only one line, and the cause follows the command lines.
    #[error(
        "the volumes could not be snapshotted at one instant: {}; run the command again",
        .0.to_string().trim_end().lines().next_back().unwrap_or_default().trim()
    )]
    NotAtomic(#[from] hive_snapshots::Error),
    #[error("writing the snapshot to the volume: {0}")]
    Overwrite(#[from] std::io::Error),
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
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
            let accepted = accept(&host, volume, snapshot.as_ref(), Replaced::Keep).await;
            host.look_again(volume.as_str());
            accepted?;
        }
        Request::Switch { volume, snapshot } => {
            let switched = switch_to(&host, volume, snapshot).await;
            host.look_again(volume.as_str());
            switched?;
        }
        Request::CreateSnapshot { volume, snapshot } => {
            create_snapshot(&host, volume, snapshot).await?;
        }
        Request::CreateSnapshotSet {
            volume,
            others,
            snapshot,
        } => {
            create_snapshot_set(&host, volume, others, snapshot).await?;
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
    replaced: Replaced,
) -> Result<(), RequestError> {
    // The agent creates snapshots, so an earlier listing may lack them.
    let started = Instant::now();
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
    let group = host.lvm.group_since(&record, started).await?;
    if held.is_none() && !seen.resource.as_ref().is_some_and(|r| r.primary) {
        return Err(RequestError::Concurrent);
    }
    let actions = match snapshot {
        None => repair::accept(&record, host.me(), epoch, &seen)?,
        Some(name) => switch::start(&record, host.me(), epoch, &seen, &group, name, replaced)?,
    };
    for action in actions {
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

/// The services have just stopped, so this waits for the volume to be demoted and its lease to be released.
async fn switch_to(
    host: &Host,
    volume: &VolumeName,
    snapshot: &SnapshotName,
) -> Result<(), RequestError> {
    let (module, deadline) = (
        required(host, volume).await?.identity.module,
        Instant::now() + TIMEOUT,
    );
    loop {
        let result = match module {
            Module::Drbd84 => accept(host, volume, Some(snapshot), Replaced::Delete).await,
            Module::Drbd9 => overwrite_with(host, volume, snapshot).await,
        };
        match result {
            Err(RequestError::Concurrent | RequestError::Refused(Refusal::InUse(_)))
                if Instant::now() < deadline =>
            {
                sleep(RETRY_INTERVAL).await
            }
            result => return result,
        }
    }
}

/// Reconciliation demotes the volume afterwards.
async fn overwrite_with(
    host: &Host,
    volume: &VolumeName,
    snapshot: &SnapshotName,
) -> Result<(), RequestError> {
    let held = timeout(TIMEOUT, host.lock(volume.as_str())).await;
    let held = held.map_err(|_| RequestError::Concurrent)?;
    let record = required(host, volume).await?;
    let (identity, seen) = (&record.identity, observe::quick(host, &record).await?);
    let peer = seen.resource.as_ref().and_then(|resource| resource.user());
    if let Some(user) = peer.or(seen.mount.map(|_| host.me())) {
        return Err(Refusal::InUse(user.to_owned()).into());
    }
    let group = host.lvm.group_since(&record, Instant::now()).await?;
    if !group
        .snapshots(identity)
        .iter()
        .any(|it| it.name == *snapshot)
    {
        return Err(RequestError::NoSnapshot(snapshot.clone()));
    }
    let name = snapshot.logical_volume(volume.as_str());
    let activate = lvm::activate(&identity.group, &name).arg("--ignoreactivationskip");
    host.lvm.change(volume.as_str(), activate).await?;
    role::promote(host, &record, &seen).await?;
    held.says(format!("restoring snapshot {snapshot}"));
    let (device, source) = (identity.device(), format!("/dev/{}/{name}", identity.group));
    Ok(spawn_blocking(move || overwrite(device.as_ref(), source.as_ref())).await??)
}

/// Checks that the snapshot can be taken, and flushes the file system.
async fn prepare_snapshot(
    host: &Host,
    volume: &VolumeName,
    snapshot: &SnapshotName,
) -> Result<Record, RequestError> {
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
    Ok(record)
}

fn snapshot_command(record: &Record, snapshot: &SnapshotName, tags: &[&str]) -> Program {
    let identity = &record.identity;
    let (name, instance) = (identity.name.as_str(), identity.tag());
    let tags = [&[instance.as_str()][..], tags].concat();
    let target = snapshot.logical_volume(name);
    lvm::snapshot(&identity.group, name, &target, &tags, false)
}

async fn create_snapshot(
    host: &Host,
    volume: &VolumeName,
    snapshot: &SnapshotName,
) -> Result<(), RequestError> {
    let _creating = CREATING.lock().await;
    let record = prepare_snapshot(host, volume, snapshot).await?;
    let create = snapshot_command(&record, snapshot, &[&storage::created_tag(calendar::now())]);
    Ok(host.lvm.change(volume.as_str(), create).await?)
}

async fn create_snapshot_set(
    host: &Host,
    volume: &VolumeName,
    others: &[VolumeName],
    snapshot: &SnapshotName,
) -> Result<(), RequestError> {
    let _creating = CREATING.lock().await;
    let mut records = Vec::new();
    for member in [volume].into_iter().chain(others) {
        records.push(prepare_snapshot(host, member, snapshot).await?);
    }
    let result = snapshot_frozen(host, volume.as_str(), &records, snapshot).await;
    if result.is_err() {
        for record in &records {
            // It may not have been created.
            drop(delete_snapshot(host, &record.identity.name, snapshot).await);
        }
    }
    result
}

/// The snapshots are tagged as inconsistent until all are known to be of one instant, in case the daemon dies.
async fn snapshot_frozen(
    host: &Host,
    volume: &str,
    records: &[Record],
    snapshot: &SnapshotName,
) -> Result<(), RequestError> {
    let (created, set) = (
        storage::created_tag(calendar::now()),
        storage::set_tag(volume),
    );
    let tags = [created.as_str(), set.as_str(), INCONSISTENT_TAG];
    let commands = Vec::from_iter(
        records
            .iter()
            .map(|it| snapshot_command(it, snapshot, &tags)),
    );
    require_no_remote_primary(host, records).await?;
    let mounts =
        Vec::from_iter((records.iter()).map(|it| host.file_systems.mount_point(&it.identity.name)));
    let take = move || freeze::take(&mounts, commands, &mut |_| Ok(()));
    spawn_blocking(take).await??;
    require_no_remote_primary(host, records).await?;
    for Record { identity, .. } in records {
        let name = identity.name.as_str();
        let untag = lvm::untag(
            &identity.group,
            &snapshot.logical_volume(name),
            INCONSISTENT_TAG,
        );
        host.lvm.change(name, untag).await?;
    }
    Ok(())
}

/// A freeze does not stop the writes of a peer.
async fn require_no_remote_primary(host: &Host, records: &[Record]) -> Result<(), RequestError> {
    for record in records {
        let resource = observe::quick(host, record).await?.resource;
        if resource.is_none_or(|resource| resource.user().is_some()) {
            return Err(RequestError::Concurrent);
        }
    }
    Ok(())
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
