//! The swarm's leader replaces the DRBD 8.4 replicas of a host that has been gone for too long.
//!
//! Every host times the absence of its peers, so a new leader need not start over. While all hosts respond, this
//! makes no requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hive_volumes::inspection::Inspections;
use hive_volumes::relocation::Outage;
use hive_volumes::replicas;
use hive_volumes::sets::moves;
use tokio::time::{Instant, sleep};

use crate::swarm::Written;
use crate::volumes::error::{Error, Result};
use crate::volumes::host::Host;

const INTERVAL: Duration = Duration::from_secs(10);
/// After a check that found a host overdue and no replica that can move.
const BLOCKED_INTERVAL: Duration = Duration::from_secs(20);

/// Runs until the process exits.
pub async fn run(host: Arc<Host>) {
    let mut absent: BTreeMap<String, Instant> = BTreeMap::new();
    let mut last_error = None;
    loop {
        sleep(INTERVAL).await;
        let holders = holders(&host);
        let mut now = host.access().unreachable();
        // A host that has left the seed is never heard from.
        let outside = holders.iter().filter(|h| !host.access().has_address(h));
        now.extend(outside.cloned());
        absent.retain(|name, _| now.contains(name));
        for name in now {
            absent.entry(name).or_insert_with(Instant::now);
        }
        if absent.keys().any(|name| holders.contains(name)) {
            let error = replace_set(&host, &absent).await.err();
            let error = error.map(|error| error.to_string());
            if let Some(error) = error.as_ref().filter(|_| error != last_error) {
                eprintln!("<5>hived: checking for replicas to replace: {error}");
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

async fn replace_set(host: &Host, absent: &BTreeMap<String, Instant>) -> Result<()> {
    let Some((me, true)) = host.access().node() else {
        return Ok(());
    };
    let nodes = host.engine.nodes().await.map_err(Error::Docker)?;
    if !nodes.iter().any(|node| node.leader && node.id == me) {
        return Ok(());
    }
    let is_up = |name: &&String| nodes.iter().any(|node| node.host == **name && !node.down);
    let seeded: Vec<_> = host
        .access()
        .addresses()
        .map(|(name, _)| name.to_owned())
        .collect();
    let known = seeded.iter().chain(absent.keys());
    let missing = known.filter(|name| !is_up(name)).map(|name| {
        let gone_for = absent.get(name).map_or(Duration::ZERO, Instant::elapsed);
        (name.clone(), gone_for)
    });
    let outage = Outage {
        missing: missing.collect(),
        is_maintenance: host
            .engine
            .is_in_maintenance()
            .await
            .map_err(Error::Docker)?,
    };
    let policy = host.engine.volume_policy().await.map_err(Error::Docker)?;
    let Some(lost) = outage.overdue(&policy) else {
        return Ok(());
    };
    let records = &host.store.read(Instant::now()).await?.records;
    let read = (host.engine).volume_cluster(records, host.access().epoch()?, |_| true);
    let cluster = read.await.map_err(Error::Docker)?;
    let others = seeded.iter().filter(|name| *name != lost);
    let inspections = join_all(others.map(async |name| {
        let inspection = match name == host.me() {
            true => host.inspect().await.ok(),
            false => host.access().inspect(name).await,
        };
        Some((name.clone(), inspection?))
    }));
    let hosts: Inspections = inspections.await.into_iter().flatten().collect();
    let Some(batch) = moves::replacement(&cluster, lost, &hosts) else {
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
        let to = &planned.to;
        eprintln!(
            "<4>hived: volume {name}: {lost} is still down, so {to} takes over its replica. EVENT=replaced VOLUME={name}"
        );
    }
    Ok(())
}
