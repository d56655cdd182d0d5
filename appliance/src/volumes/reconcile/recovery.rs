//! Collects the inputs of [`hive_volumes::health::recovery`], and executes its actions.

use std::time::Duration;

use hive_system::{drbd, lvm};
use hive_volumes::health::Limit;
use hive_volumes::health::findings::{DIVERGED_TAG, VolumeFindings};
use hive_volumes::health::recovery::{self, Action, Facts};
use hive_volumes::storage::{self, Group, Kind, SnapshotName};
use hive_volumes::upkeep::{BLANK, Seen};
use hive_volumes::{Record, decision, replicas};
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::{observe, role};
use crate::calendar;
use crate::volumes::error::Result;
use crate::volumes::host::Host;
use crate::volumes::locks::locked;
use crate::volumes::storage::{Checksum, mounts};

/// For killed processes to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);
const EXIT_POLL: Duration = Duration::from_millis(250);
/// For the volume's lock. The peer's request times out after 10 s.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) async fn facts(host: &Host, record: &Record, seen: &Seen) -> Facts {
    let (identity, now) = (&record.identity, calendar::now());
    let has_failed = host.disk_failures.is_flagged(&identity.birthmark);
    let has_source = async {
        let peer = replicas::peer(&record.state, host.me())?;
        let replica = host.access().inspect(peer).await?.replica(record, peer)?;
        let epoch = host.access().epoch().ok()?;
        let replica = |name: &str| (name == peer).then_some(replica);
        decision::usable_on(&record.state, epoch, replica)
    };
    let failures = host.disk_failures.times(&identity.birthmark);
    Facts {
        file_system_error: file_system_error(host, record, seen).await,
        is_out_of_remounts: Limit::REMOUNTS.is_reached(&remounts(host, record), now),
        has_failed,
        keeps_failing: Limit::DISK_FAILURES.is_reached(&failures, now),
        has_source: has_failed && has_source.await.is_some(),
    }
}

/// Whether this host waits for a comparison of the replicas, and that has found them identical.
pub(super) async fn is_identical_to_peer(
    host: &Host,
    record: &Record,
    epoch: u64,
    seen: &Seen,
    facts: &Facts,
) -> bool {
    let is_needed = recovery::needs_comparison(record, host.me(), epoch, seen, facts);
    let Some(peer) = replicas::peer(&record.state, host.me()).filter(|_| is_needed) else {
        return false;
    };
    match host.access().checksum(peer, record).await {
        // Reading this replica would be pointless.
        Checksum::Unavailable => false,
        theirs => {
            let own = checksum(host, record, seen);
            matches!(own, Checksum::Ready(_)) && own == theirs
        }
    }
}

/// The checksum of this host's replica, for its peer `caller`.
pub async fn checksum_for(host: &Host, caller: &str, cached: &Record) -> Result<Checksum> {
    let name = cached.identity.name.as_str();
    // The lock keeps the flag from being removed between its check and the start of the computation.
    let Ok(_held) = timeout(LOCK_TIMEOUT, host.lock(name)).await else {
        return Ok(Checksum::Pending);
    };
    let record = host.store.refresh(cached).await?;
    let seen = Seen {
        backing: host.lvm.backing(&record).await?.volume,
        device: mounts::device_size(record.identity.id),
        ..observe::quick(host, &record).await?
    };
    Ok(
        match replicas::peer(&record.state, host.me()) == Some(caller) {
            true => checksum(host, &record, &seen),
            false => Checksum::Unavailable,
        },
    )
}

/// It covers the DRBD device, and so excludes the metadata. The caller holds the volume's lock.
fn checksum(host: &Host, record: &Record, seen: &Seen) -> Checksum {
    let identity = &record.identity;
    let has_failed = host.disk_failures.is_flagged(&identity.birthmark);
    match seen.device {
        Some(bytes) if recovery::is_comparable(record, host.me(), seen, has_failed) => {
            (host.checksums).get(&identity.birthmark, identity.backing().into(), bytes)
        }
        _ => Checksum::Unavailable,
    }
}

/// Why the mounted file system no longer works. It is not probed while its I/O is blocked.
pub async fn file_system_error(host: &Host, record: &Record, seen: &Seen) -> Option<String> {
    let is_blocked = seen.resource.as_ref()?.suspended || host.drbd.is_stalled(record.identity.id);
    seen.mount.filter(|_| !is_blocked)?;
    host.file_systems.probe(&record.identity.name).await
}

fn remounts(host: &Host, record: &Record) -> Vec<u64> {
    let remounts = locked(&host.remounts);
    (remounts.get(&record.identity.birthmark).cloned()).unwrap_or_default()
}

fn count_remount(host: &Host, record: &Record) {
    let (mut remounts, now) = (locked(&host.remounts), calendar::now());
    let times = remounts
        .entry(record.identity.birthmark.clone())
        .or_default();
    times.retain(|time| Limit::REMOUNTS.recent(&[*time], now) > 0);
    times.push(now);
}

/// Unmounts a volume whose last container has exited, and reports it if its file system was dead. An application may
/// crash from that before the next reconcile pass, which then finds a working file system.
pub async fn unmount_unused(host: &Host, record: &Record) -> Result<()> {
    let name = &record.identity.name;
    let error = host.file_systems.probe(name).await;
    host.file_systems.unmount(name).await?;
    if let Some(error) = error {
        warn!(
            event = "recovery",
            volume = %name,
            "volume {name}: unmounted the dead file system after its containers exited ({error})."
        );
        let seen = observe::quick(host, record).await;
        if !seen.is_ok_and(|seen| recovery::is_aborted(record, &seen)) {
            count_remount(host, record);
        }
    }
    Ok(())
}

/// The caller holds the volume's lock. `file` is the wanted resource file.
pub(super) async fn execute(
    host: &Host,
    record: &Record,
    file: &str,
    action: Action,
) -> Result<()> {
    let identity = &record.identity;
    let (name, group) = (identity.name.as_str(), identity.group.as_str());
    match action {
        Action::Remount => {
            unmount(host, record).await?;
            count_remount(host, record);
        }
        Action::Unmount => unmount(host, record).await?,
        Action::Demote => role::demote(host, record).await?,
        Action::Attach => {
            host.drbd.files.write(&identity.name, file)?;
            host.drbd.attach(record).await?;
        }
        Action::Recreate => {
            host.drbd.files.write(&identity.name, file)?;
            host.drbd.run(drbd::down(name)).await?;
            if let Err(error) = snapshot_before_resync(host, record).await {
                // A disk that still fails cannot be resynced, and its data is all that is left if the peer is lost.
                if error.to_string().contains("Input/output error") {
                    return Err(error);
                }
                warn!("volume {name} resyncs without a snapshot: {error}");
            }
            host.lvm.change(name, lvm::tag(group, name, BLANK)).await?;
        }
        Action::ClearFailure => host.clear_disk_failure(record)?,
    }
    Ok(())
}

async fn unmount(host: &Host, record: &Record) -> Result<()> {
    let (identity, start) = (&record.identity, Instant::now());
    // A mount that is left in a container would keep the dead superblock in use.
    while host.file_systems.kill_containers(identity).await? > 0 {
        if start.elapsed() >= EXIT_TIMEOUT {
            let at = host.file_systems.mount_point(&identity.name);
            return Err(crate::volumes::storage::Error::Busy(at).into());
        }
        sleep(EXIT_POLL).await;
    }
    Ok(host.file_systems.unmount(&identity.name).await?)
}

/// A replica that is inconsistent already may have a snapshot from before its interrupted resync.
async fn snapshot_before_resync(host: &Host, record: &Record) -> Result<()> {
    let identity = &record.identity;
    let query = drbd::generation_identifiers(identity.id, &identity.backing());
    if drbd::is_consistent(&host.drbd.query(query).await?) {
        // Volumes on one disk fail together, and each must count the snapshots of the others.
        let _guard = host.resync_snapshot.lock().await;
        let group = host.lvm.group_since(record, Instant::now()).await?;
        if !group.has_space_for_resync(identity.name.as_str(), u64::MAX) {
            return Err(crate::volumes::storage::Error::NoSpaceForSnapshot.into());
        }
        snapshot(host, record, Kind::Resync, &[]).await?;
    }
    Ok(())
}

/// Keeps a replica as a former one if it has continued on its own, before DRBD discards its changes.
pub(super) async fn keep_if_diverged(host: &Host, record: &Record, seen: &Seen) -> Result<()> {
    let (identity, name) = (&record.identity, record.identity.name.as_str());
    let identifiers = host.drbd.query(drbd::attached_identifiers(name)).await?;
    let Some(generation) = drbd::own_generation(&identifiers) else {
        return Ok(());
    };
    let once = format!("hive.uuid.{generation}");
    let group = host.lvm.group(record).await?;
    if (group.snapshots(identity).iter()).any(|snapshot| snapshot.storage.has_tag(&once)) {
        return Ok(());
    }
    let mut peers = seen
        .resource
        .iter()
        .flat_map(|resource| resource.peers.values());
    let has_writes = peers.any(|peer| peer.out_of_sync > 0);
    let tags = Vec::from_iter(
        [&*once]
            .into_iter()
            .chain(has_writes.then_some(DIVERGED_TAG)),
    );
    let former = snapshot(host, record, Kind::Former, &tags).await?;
    warn!(
        event = "diverged",
        volume = %name,
        "volume {name}: the replica has diverged, and is kept as {former}."
    );
    Ok(())
}

async fn snapshot(host: &Host, record: &Record, kind: Kind, tags: &[&str]) -> Result<SnapshotName> {
    let (identity, now) = (&record.identity, calendar::now());
    let (name, snapshot) = (identity.name.as_str(), SnapshotName::generated(kind, now));
    let (instance, created) = (identity.tag(), storage::created_tag(now));
    let tags = [&[instance.as_str(), &created], tags].concat();
    let logical_volume = snapshot.logical_volume(name);
    let create = lvm::snapshot(&identity.group, name, &logical_volume, &tags, false);
    host.lvm.change(name, create).await?;
    Ok(snapshot)
}

pub(super) fn findings(host: &Host, record: &Record, group: &Group) -> VolumeFindings {
    let (identity, now) = (&record.identity, calendar::now());
    let mut snapshots = group.snapshots(identity);
    snapshots.retain(|snapshot| snapshot.storage.has_tag(DIVERGED_TAG));
    let failures = host.disk_failures.times(&identity.birthmark);
    VolumeFindings {
        disk_failures: Limit::DISK_FAILURES.recent(&failures, now),
        remounts: Limit::REMOUNTS.recent(&remounts(host, record), now),
        diverged: snapshots
            .into_iter()
            .map(|snapshot| snapshot.name)
            .collect(),
    }
}
