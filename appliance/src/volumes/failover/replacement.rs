//! The swarm's leader replaces the DRBD 8.4 replicas of a host that has been gone, or whose disk has failed, for too long.
//!
//! Every manager times the absence of its peers, so a new leader need not start over. While all hosts respond and all
//! replicas are current, this makes no requests.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hive_volumes::Record;
use hive_volumes::inspection::Inspections;
use hive_volumes::relocation::Outage;
use hive_volumes::replacement::{Since, Timers};
use hive_volumes::replicas;
use hive_volumes::sets::moves;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::logging::notice;
use crate::swarm::Written;
use crate::volumes::error::{Error, Result};
use crate::volumes::host::Host;

const INTERVAL: Duration = Duration::from_secs(10);
/// After a check that found a host overdue and no replica that can move.
const BLOCKED_INTERVAL: Duration = Duration::from_secs(20);
/// A replica that has long been stale must be seen without a resync for this long, since it may only be reconnecting.
const CONFIRMATION: Duration = Duration::from_secs(30);

/// Runs until the process exits.
pub async fn run(host: Arc<Host>) {
    let mut timers = Timers::default();
    let mut last_error = None;
    loop {
        sleep(INTERVAL).await;
        let holders = holders(&host);
        let mut absent = host.access().unreachable();
        // A host that has left the seed is never heard from.
        let outside = holders.iter().filter(|h| !host.access().has_address(h));
        absent.extend(outside.cloned());
        let stale = stale_volumes(&host);
        let is_degraded = !absent.is_disjoint(&holders) || !stale.is_empty();
        timers.update(absent, stale, Instant::now().into_std());
        if is_degraded {
            let error = replace_set(&host, &mut timers).await.err();
            let error = error.map(|error| error.to_string());
            if let Some(error) = error.as_ref().filter(|_| error != last_error) {
                notice!("checking for replicas to replace: {error}");
            }
            last_error = error;
        }
    }
}

/// The hosts with a DRBD 8.4 replica.
fn holders(host: &Host) -> BTreeSet<String> {
    let cached = host.store.cached();
    let records = cached.records.volumes.values();
    let pairs = records.filter(|record| replicas::require_pair(record).is_ok());
    let hosts = pairs.flat_map(|record| record.state.copies());
    hosts.map(str::to_owned).collect()
}

fn stale_volumes(host: &Host) -> BTreeSet<String> {
    let is_stale = |record: &&Record| {
        let state = &record.state;
        replicas::require_pair(record).is_ok() && state.copies().count() > state.lease.current.len()
    };
    let cached = host.store.cached();
    let stale = cached.records.volumes.values().filter(is_stale);
    stale
        .map(|record| record.identity.name.to_string())
        .collect()
}

async fn replace_set(host: &Host, timers: &mut Timers) -> Result<()> {
    let Some((me, true)) = host.access().node() else {
        timers.restart();
        return Ok(());
    };
    let nodes = host.engine.nodes().await.map_err(Error::Docker)?;
    let (absent, now) = (&timers.absent, Instant::now().into_std());
    let is_up = |name: &&String| nodes.iter().any(|node| node.host == **name && !node.down);
    let seeded: Vec<_> = host
        .access()
        .addresses()
        .map(|(name, _)| name.to_owned())
        .collect();
    let known = seeded.iter().chain(absent.names());
    let missing = known.filter(|name| !is_up(name));
    let missing = missing.map(|name| (name.clone(), absent.elapsed(name, now)));
    let outage = Outage {
        missing: missing.collect(),
        is_maintenance: host
            .engine
            .is_in_maintenance()
            .await
            .map_err(Error::Docker)?,
    };
    if outage.suspends_replacement() {
        timers.restart();
        return Ok(());
    }
    if !nodes.iter().any(|node| node.leader && node.id == me) {
        return Ok(());
    }
    let policy = host.engine.volume_policy().await.map_err(Error::Docker)?;
    let lost = outage.overdue(&policy);
    let delay = policy.replace_after.map(Duration::from_secs);
    let mut overdue =
        delay.map_or_else(BTreeSet::new, |delay| timers.stale.longer_than(delay, now));
    if lost.is_none() && (overdue.is_empty() || !outage.missing.is_empty()) {
        timers.failed = Since::default();
        return Ok(());
    }
    let records = &host.store.read(Instant::now()).await?.records;
    let read = (host.engine).volume_cluster(records, host.access().epoch()?, |_| true);
    let cluster = read.await.map_err(Error::Docker)?;
    let others = seeded.iter().filter(|name| Some(name.as_str()) != lost);
    let inspections = join_all(others.map(async |name| {
        let inspection = match name == host.me() {
            true => host.inspect().await.ok(),
            false => host.access().inspect(name).await,
        };
        Some((name.clone(), inspection?))
    }));
    let hosts: Inspections = inspections.await.into_iter().flatten().collect();
    let has_failed = |record| moves::failed_replica(record, &hosts).is_some();
    overdue.retain(|name| cluster.records.get(name).is_some_and(has_failed));
    timers.failed.update(overdue, now);
    let failed = timers.failed.longer_than(CONFIRMATION, now);
    let (batch, cause) = match lost {
        Some(lost) => (
            moves::lost_host_replacement(&cluster, lost, &hosts, &failed),
            "is still down",
        ),
        None => (
            moves::failed_disk_replacement(&cluster, &hosts, &failed),
            "still has no working replica",
        ),
    };
    let Some(batch) = batch else {
        // `hive doctor volumes` explains why.
        sleep(BLOCKED_INTERVAL).await;
        return Ok(());
    };
    for (name, planned) in &batch {
        // The next check plans the rest of an interrupted batch.
        if host
            .store
            .write(&cluster.records[name], &planned.state)
            .await?
            != Written::Done
        {
            break;
        }
        // The new replica gets the whole delay.
        timers.stale.remove(name);
        let (from, to) = (&planned.from, &planned.to);
        warn!(
            event = "replaced",
            volume = %name,
            "volume {name}: {from} {cause}, so {to} takes over its replica."
        );
    }
    Ok(())
}
