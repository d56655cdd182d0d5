//! Executes the decisions of [`hive_volumes::health::takeover`].
//!
//! The watcher reads only `/proc/drbd` and takes no lock, so a hung disk, LVM or Docker does not stop it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hive_system::drbd;
use hive_volumes::health::stall;
use hive_volumes::health::takeover::{self, FENCE_TIMEOUT, GRACE, Handover, Local, Step};
use hive_volumes::lease::{Link, View};
use hive_volumes::seen::{Connection, DiskState, Resource};
use hive_volumes::upkeep::{self, Here, Seen};
use hive_volumes::{Module, Record, replicas};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::reboot;
use crate::eviction::timers::Timers;
use crate::swarm::Written;
use crate::volumes::drbd::{read_proc, sockets};
use crate::volumes::error::{Error, Result};
use crate::volumes::host::Host;
use crate::volumes::locks::locked;
use crate::volumes::storage;
use crate::volumes::storage::direct::{BLOCK, DirectReader};

const INTERVAL: Duration = Duration::from_secs(2);
/// After a step that failed.
const RETRY: Duration = Duration::from_secs(3);
/// A longer pause between two observations restarts [`GRACE`], since the peer may have been up meanwhile.
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// For the read that shows a peer that this disk works.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Watches this host's DRBD 8.4 replicas until the process exits.
pub(in crate::volumes) async fn run(host: Arc<Host>) {
    let mut tasks: BTreeMap<(String, bool), JoinHandle<()>> = BTreeMap::new();
    loop {
        let _ = timeout(INTERVAL, host.disk_failed.notified()).await;
        let Some(status) = read_proc().ok().filter(|_| !host.is_stopping()) else {
            continue;
        };
        let changed = host.drbd.watch(&status);
        tasks.retain(|_, task| !task.is_finished());
        for (name, record) in &host.store.cached().records.volumes {
            if changed.contains(&record.identity.id) {
                host.look_again(name);
            }
            if record.identity.module != Module::Drbd84 || record.state.part(host.me()).is_none() {
                continue;
            }
            let resource = status.resources.get(&record.identity.id);
            let local = local(&host, record, resource);
            let view = view(&host, record, record.state.lease.epoch, resource);
            let mut start = |step: Option<Step>| {
                // An urgent step has a task of its own, so that it never waits for Raft.
                let key = (name.clone(), step.is_some());
                let task = || tokio::spawn(handle(Arc::clone(&host), record.clone(), step));
                tasks.entry(key).or_insert_with(task);
            };
            if let Some(step) = takeover::urgent(&record.state, &view, &local) {
                start(Some(step));
            }
            if takeover::needs_record(&record.state, host.me(), &local) {
                start(None);
            }
        }
    }
}

async fn handle(host: Arc<Host>, cached: Record, urgent: Option<Step>) {
    let name = cached.identity.name.as_str();
    let result = match urgent {
        Some(step) => execute(&host, &cached, step).await,
        // The fence handler and the node status report why Raft is unavailable.
        None => match host.store.refresh(&cached).await {
            Ok(record) => decide(&host, &record).await,
            Err(_) => Ok(()),
        },
    };
    if let Err(error) = result {
        warn!("volume {name}: {error}");
        sleep(RETRY).await;
    }
}

async fn decide(host: &Host, record: &Record) -> Result<()> {
    // First, since it may take seconds, in which this disk may resume.
    let handover = handover(host, record).await;
    let resource = host.drbd.resource(record).await?;
    let view = view(host, record, host.access().epoch()?, resource.as_ref());
    let local = local(host, record, resource.as_ref());
    match takeover::decide(&record.state, &view, &local, handover) {
        Some(step) => execute(host, record, step).await,
        None => Ok(()),
    }
}

async fn handover(host: &Host, record: &Record) -> Handover {
    let is_overdue = (host.drbd.stalled_for(record.identity.id)).is_some_and(|time| {
        time >= stall::handover_timeout(Timers::read(&host.paths) == Timers::SLOW)
    });
    let is_listed = record.state.lease.current.contains(host.me());
    match replicas::peer(&record.state, host.me()).filter(|_| is_overdue && is_listed) {
        Some(peer) if host.access().has_working_disk(peer, record).await => Handover::Due,
        _ => Handover::Wait,
    }
}

/// Whether the disk of this host's replica completes a read. Every file system has its superblock in the first block,
/// so the thin pool has allocated that one, and cannot serve it without the disk.
pub(in crate::volumes) async fn probe_disk(host: &Host, record: &Record) -> bool {
    let identity = &record.identity;
    let device = PathBuf::from(identity.backing());
    let operation = format!("reading {}", device.display());
    let read = move || {
        let reader = DirectReader::open(&device);
        let result = reader.and_then(|mut reader| reader.read(0, BLOCK).map(drop));
        result.map_err(|error| storage::Error::io("reading", &device, error))
    };
    let read = host.executor.blocking(operation, PROBE_TIMEOUT, read);
    !host.disk_failures.is_flagged(&identity.birthmark)
        && !host.drbd.is_stalled(identity.id)
        && read.await.is_ok()
}

async fn execute(host: &Host, record: &Record, step: Step) -> Result<()> {
    let name = record.identity.name.as_str();
    let log = |event: &str, message: &str| {
        warn!(%event, volume = %name, "volume {name}: {message}.");
    };
    match step {
        Step::Disconnect => {
            log(
                "disconnected",
                "disconnecting, because a disk hangs or has failed",
            );
            if !close_if_hung(host, record).await {
                disconnect(host, record).await?;
            }
        }
        Step::Withdraw(state) => {
            if host.store.write(record, &state).await? == Written::Done {
                log("withdrawn", "the replica on this host is no longer current");
            }
        }
        Step::Abort => abort(host, record).await?,
        Step::Surrender => {
            reboot::if_allowed(host, record).await;
            abort(host, record).await?;
        }
        Step::Resume(state) => {
            if host.store.write(record, &state).await? == Written::Done {
                log("fenced", "resuming I/O without the fence handler");
                host.drbd.run(drbd::resume_io(name)).await?;
            }
        }
    }
    host.look_again(name);
    Ok(())
}

/// Closes the [`sockets`] of a replica whose disk hangs. Returns whether DRBD now waits for that disk, which keeps it
/// disconnected. Otherwise the caller must [`disconnect`], since DRBD would reconnect.
///
/// A flagged replica is left to `disconnect`, because it must not reconnect even when its disk responds.
async fn close_if_hung(host: &Host, record: &Record) -> bool {
    let identity = &record.identity;
    if !host.drbd.is_stalled(identity.id) || host.disk_failures.is_flagged(&identity.birthmark) {
        return false;
    }
    let peer = replicas::peer(&record.state, host.me());
    let found = (host.access().addresses()).find(|(name, _)| Some(*name) == peer);
    let Some(close) = found.map(|(_, address)| sockets::close(address, &[identity.port()])) else {
        return false;
    };
    if let Err(error) = host.executor.run(close, CLOSE_TIMEOUT).await {
        warn!("volume {}: {error}", identity.name);
    }
    sleep(INTERVAL).await;
    sockets::is_closing(identity.id)
}

/// Returns once the state has changed. The command itself waits for DRBD's threads, which may hang on a disk.
async fn disconnect(host: &Host, record: &Record) -> Result<()> {
    // The command fails for a resource that has no connection configured.
    let resource = host.drbd.resource(record).await?;
    let mut peers = resource.iter().flat_map(|resource| resource.peers.values());
    if peers.all(|peer| peer.connection == Connection::StandAlone) {
        return Ok(());
    }
    let disconnected = async {
        let is_connected = |r: Resource| r.peers.values().any(|peer| peer.connection.is_up());
        loop {
            sleep(INTERVAL).await;
            if !host.drbd.resource(record).await?.is_some_and(is_connected) {
                return Ok(());
            }
        }
    };
    let command = drbd::force_disconnect(record.identity.name.as_str());
    tokio::select! {
        result = host.drbd.run(command) => Ok(result?),
        result = disconnected => result,
    }
}

/// Fails the suspended I/O of a disconnected primary. Reconciliation then unmounts and demotes it.
///
/// DRBD completes the requests that have reached the local disk, so their processes must be killed first.
async fn abort(host: &Host, record: &Record) -> Result<()> {
    let (identity, name) = (&record.identity, record.identity.name.as_str());
    let killed = host.file_systems.kill_containers(identity).await?;
    // DRBD would abandon the open requests, which can corrupt memory if they complete later.
    if host.drbd.is_stalled(identity.id) {
        return Ok(());
    }
    disconnect(host, record).await?;
    let resource = host.drbd.resource(record).await?;
    let Some(resource) = resource.filter(|resource| resource.primary && resource.suspended) else {
        return Ok(());
    };
    warn!(
        event = "aborted",
        volume = %name,
        "volume {name}: killed {killed} container processes; failing its suspended I/O."
    );
    if !is_diskless(resource.disk) {
        host.drbd.run(drbd::force_detach(name)).await?;
    }
    Ok(host.drbd.run(drbd::resume_io(name)).await?)
}

/// Whether the peer is a connected primary whose node has been down for [`GRACE`]. Called for each mount attempt.
pub(in crate::volumes) fn is_due(
    host: &Host,
    record: &Record,
    here: &Here<'_>,
    seen: &Seen,
) -> bool {
    let peer = replicas::peer(&record.state, host.me());
    let Some(peer) = peer.filter(|_| record.identity.module == Module::Drbd84) else {
        return false;
    };
    if is_peer_live(host, record) != Some(false) {
        locked(&host.absences).remove(peer);
        return false;
    }
    let view = upkeep::view(record, here, seen);
    record_absence(host, peer) >= GRACE
        && view.is_some_and(|v| takeover::seize(&record.state, &v).is_some())
}

/// Records that `peer` is down, or would be evicted if there were a leader. Returns for how long that has been so.
pub(super) fn record_absence(host: &Host, peer: &str) -> Duration {
    let (mut absences, now) = (locked(&host.absences), Instant::now());
    let (first, last) = absences.entry(peer.to_owned()).or_insert((now, now));
    if now - *last > MAX_PAUSE {
        *first = now;
    }
    *last = now;
    now - *first
}

/// Takes the lease from a connected primary and disconnects. The caller holds the lock, and promotes next.
pub(in crate::volumes) async fn seize(host: &Host, record: &Record) -> Result<()> {
    let (name, record) = (&record.identity.name, &host.store.refresh(record).await?);
    let resource = host.drbd.resource(record).await?;
    let view = view(host, record, host.access().epoch()?, resource.as_ref());
    let state = takeover::seize(&record.state, &view);
    let Some(state) = state.filter(|_| is_peer_live(host, record) == Some(false)) else {
        return Err(Error::Conflict(name.clone()));
    };
    if host.store.write(record, &state).await? != Written::Done {
        return Err(Error::Conflict(name.clone()));
    }
    warn!(
        event = "takeover",
        volume = %name,
        "volume {name}: taking it from its primary, which is down in the swarm."
    );
    disconnect(host, record).await
}

fn is_diskless(disk: DiskState) -> bool {
    matches!(disk, DiskState::Diskless | DiskState::Failed)
}

/// `None` if that is unknown.
fn is_peer_live(host: &Host, record: &Record) -> Option<bool> {
    let peer = replicas::peer(&record.state, host.me())?;
    Some(host.store.cached().live.as_ref()?.contains(peer))
}

pub(super) fn local(host: &Host, record: &Record, resource: Option<&Resource>) -> Local {
    let identity = &record.identity;
    let peer = resource.and_then(|resource| resource.peers.values().next());
    Local {
        is_primary: resource.is_some_and(|resource| resource.primary),
        is_suspended: resource.is_some_and(|resource| resource.suspended),
        is_fence_overdue: host.drbd.suspended_for(identity.id) >= FENCE_TIMEOUT,
        is_standalone: peer.is_some_and(|peer| peer.connection == Connection::StandAlone),
        is_stalled: host.drbd.is_stalled(identity.id),
        has_failed: host.disk_failures.is_flagged(&identity.birthmark),
        is_diskless: resource.is_some_and(|resource| is_diskless(resource.disk)),
        is_down: (host.store.cached().live.as_ref()).is_some_and(|live| !live.contains(host.me())),
        is_peer_diskless: peer
            .is_some_and(|peer| peer.connection.is_up() && is_diskless(peer.disk)),
        is_peer_live: is_peer_live(host, record) == Some(true),
    }
}

/// These decisions need no response from the peer.
fn view<'a>(host: &'a Host, record: &Record, epoch: u64, resource: Option<&Resource>) -> View<'a> {
    let peer = resource.and_then(|resource| resource.peers.values().next());
    View {
        me: host.me(),
        epoch,
        link: peer.map_or(Link::Cut, Into::into),
        up_to_date: resource.is_some_and(|resource| resource.disk == DiskState::UpToDate),
        peer_agrees: false,
        peer_is_met: false,
        holder_down: is_peer_live(host, record) == Some(false),
    }
}
