//! Connects [`hive_snapshots`] to the hosts' agents: chooses the hosts that take a snapshot, and those that switch to it.

pub(crate) mod local;
pub(crate) mod rollback;

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use hive_inventory::seed::Peer;
use hive_snapshots::checkpoints::{Request, Snapshots};
use hive_snapshots::instant::{self, Order};
use hive_volumes::storage::MAX_POOL_USAGE;
use hive_volumes::switch::twin_id;

use self::local::Action;
use crate::agent::client;
use crate::agent::operations::{self, Operation};
use crate::backup::{declared, volume};
use crate::error::{Result, fail, log};
use crate::host::{Host, short_name};
use crate::report::Stage;

/// A backup may have frozen a volume, which ends within this time.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// The orders, by the host's name.
type Orders<'a> = BTreeMap<&'a str, (&'a Peer, Order)>;

/// The free space that a snapshot needs in its pool.
#[derive(Clone, Copy)]
pub(crate) enum Space<'a> {
    /// The pool is below [`MAX_POOL_USAGE`], even after these bytes are written, by volume.
    For(&'a BTreeMap<String, u64>),
    /// None, since nothing writes to the replica again.
    Unneeded,
}

/// Takes the snapshots on every host that has a current replica and enough space.
pub(crate) fn take(
    host: &Host,
    stage: &Stage,
    request: &Request,
    space: Space<'_>,
) -> Result<BTreeMap<String, Snapshots>> {
    let mut orders = Orders::new();
    for name in &request.volumes {
        let source = volume::current_replica(stage, name)?;
        let standbys = volume::standby_replicas(stage, name, source);
        for peer in standbys.into_iter().chain([source]) {
            let order = Order {
                id: request.id.clone(),
                discard: request.discard.clone(),
                ..Order::default()
            };
            let (_, order) = orders.entry(&peer.host).or_insert((peer, order));
            order.volumes.insert(name.clone(), peer != source);
        }
    }
    let without_standbys = |order: &mut Order| order.volumes.retain(|_, is_standby| !*is_standby);
    if let Space::For(bytes) = space {
        for (peer, order) in orders.values_mut() {
            if check_pools(stage, peer, order, bytes).is_err() {
                without_standbys(order);
                check_pools(stage, peer, order, bytes)?;
            }
        }
    }
    if !request.is_preview
        && let Err(error) = coordinate(host, &orders)
    {
        log(format_args!(
            "{error}; trying again, without standby replicas"
        ));
        orders
            .values_mut()
            .for_each(|(_, order)| without_standbys(order));
        thread::sleep(RETRY_PAUSE);
        coordinate(host, &orders)?;
    }
    let snapshots = |name: &String| {
        let own = orders
            .iter()
            .filter(|(_, (_, order))| order.volumes.contains_key(name));
        let hosts = own.map(|(host, _)| (*host).to_owned()).collect();
        let bytes = volume::used_bytes(stage, name).unwrap_or(0);
        (name.clone(), Snapshots { hosts, bytes })
    };
    Ok(request.volumes.iter().map(snapshots).collect())
}

fn coordinate(host: &Host, orders: &Orders<'_>) -> Result {
    let (twin, mut streams) = (Some(twin_id()), Vec::new());
    for (name, (peer, order)) in orders.iter().filter(|(_, (_, it))| !it.volumes.is_empty()) {
        let order = Order {
            twin,
            ..order.clone()
        };
        streams.push((*name, client::checkpoint(host, peer, order)?));
    }
    Ok(instant::coordinate(streams)?)
}

/// Refuses unless each pool of a host can take the `bytes` of its volumes while snapshots keep the old ones.
fn check_pools(stage: &Stage, peer: &Peer, order: &Order, bytes: &BTreeMap<String, u64>) -> Result {
    let mut totals = BTreeMap::<[&str; 2], u64>::new();
    for name in order.volumes.keys() {
        let report = stage.reports().find(|(other, _)| *other == peer);
        let (Some((_, report)), Some(record)) = (report, stage.1.get(name)) else {
            continue;
        };
        let total = totals.entry([&record.group, &record.pool]).or_default();
        *total += record.size.min(bytes.get(name).copied().unwrap_or(0));
        let mut pools = report.pools();
        let Some(pool) = pools.find(|own| own.group == record.group && own.pool == record.pool)
        else {
            continue;
        };
        let free = pool.bytes / 10_000 * u64::from(MAX_POOL_USAGE.saturating_sub(pool.used));
        let cause = if pool.used.max(pool.notes_used) > MAX_POOL_USAGE {
            format!(
                "is more than {}% full, so volume {name} gets no snapshot",
                MAX_POOL_USAGE / 100
            )
        } else if *total > free {
            let (free, needed) = (free >> 20, total.div_ceil(1 << 20));
            format!(
                "has {free} MiB to spare, and keeping a snapshot of volume {name} needs {needed} MiB"
            )
        } else {
            continue;
        };
        fail!(
            "the thin pool {}/{} on {} {cause}; free space in it",
            pool.group,
            pool.pool,
            peer.host
        );
    }
    Ok(())
}

/// Of the `hosts` that took a snapshot, one that can switch its volume to it. It keeps the snapshot on all of them.
///
/// The choice depends only on the hosts, so that the volumes of a placement set become usable on the same one.
pub(crate) fn source<'a>(
    host: &Host,
    stage: &'a Stage,
    volume: &str,
    id: &str,
    hosts: &[String],
) -> Result<&'a Peer> {
    let (mut sources, mut causes) = (Vec::new(), Vec::new());
    let members = stage.1.get(volume).map(|record| &record.replicas);
    for name in hosts {
        let Some((peer, report)) = stage.reports().find(|(peer, _)| peer.host == *name) else {
            causes.push(format!("{name} does not respond"));
            continue;
        };
        let keep = Operation::Snapshot(volume.into(), id.into(), Action::Keep);
        let short = short_name(peer);
        if !report.switches {
            causes.push(format!(
                "{name} runs an image that predates this feature; run `hive apply --upgrade`"
            ));
        } else if let Err(error) = operations::call(host, peer, keep) {
            causes.push(error.to_string());
        } else if let Some(from) = members
            .filter(|it| !it.contains(short))
            .and_then(|it| it.last())
        {
            causes.push(format!(
                "{name} has no replica any more; `hive volumes move {volume} --from {from} --to {short}` gives it one"
            ));
        } else {
            sources.push(peer);
        }
    }
    // A replica that lacks writes may be on a failing disk.
    let current = volume::current_replicas(stage, volume);
    match sources
        .iter()
        .find(|peer| current.contains(peer))
        .or(sources.first())
    {
        Some(peer) => Ok(peer),
        None => fail!(
            "no host can switch volume {volume} to snapshot {id} ({}); start a host that is off, or restore a file of `hive backup list` with `hive backup restore --file`",
            causes.join("; ")
        ),
    }
}

/// Makes a snapshot the content of its volume, which must not be in use. If a host is lost meanwhile, the other does.
pub(crate) fn switch(
    host: &Host,
    stage: &Stage,
    volume: &str,
    id: &str,
    hosts: &[String],
) -> Result {
    let call = |peer: &Peer| {
        operations::call(
            host,
            peer,
            Operation::Snapshot(volume.into(), id.into(), Action::Switch),
        )
    };
    let first = source(host, stage, volume, id, hosts)?;
    let Err(error) = call(first) else {
        return Ok(());
    };
    let stage = declared::gather(host);
    match source(host, &stage, volume, id, hosts) {
        Ok(other) if other != first => {
            log(format_args!("{error}; trying {}", other.host));
            call(other)
        }
        _ => Err(error),
    }
}
