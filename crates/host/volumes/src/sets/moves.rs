//! Moves the DRBD 8.4 replicas of a set.
//!
//! Each move is a [single-volume move](crate::relocation::plan), which keeps a current replica. Two rules extend that
//! to sets:
//!
//! - The moves of a batch are written together and resync together. Each leaves the same survivor, so an interruption
//!   after any of them leaves a host with all current replicas.
//! - A move that would leave a service without a host is not made.

use std::collections::{BTreeMap, BTreeSet};

use super::labels::{groups, runnable};
use super::pair::{self, Candidate};
use super::{Availability, Cluster, Set};
use crate::inspection::Inspections;
use crate::record::Record;
use crate::relocation::{self, Move, Unfit};
use crate::replicas;
use crate::seen::DiskState;

/// Moves that can be written now, by volume.
pub type Batch = BTreeMap<String, Move>;

/// One replica changes its host.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Step {
    /// The volume.
    pub volume: String,
    /// The host that loses its replica.
    pub from: String,
    /// The host that gets one.
    pub to: String,
}

/// Why a set does not move now.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The replica of this volume cannot move.
    #[error("volume {0}: {1}")]
    Volume(String, relocation::Refusal),
    /// A member is down, and might return in a moment.
    #[error("{0} is unreachable or needs `hive upgrade`")]
    Unavailable(String),
    /// Fewer than two hosts can hold all volumes.
    #[error("no two hosts can hold all of its volumes{}", relocation::reasons(.0))]
    NoPair(Vec<(String, Unfit)>),
    /// The services must first restart on another host.
    #[error("its services still run on {0}")]
    InUse(String),
    /// The move would take a service's last host.
    #[error("service {0} would have no host with all of its volumes")]
    LastHost(String),
}

/// How a set gets to its pair.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Convergence {
    /// All moves that are left, in order. It is empty if the set has its pair.
    pub steps: Vec<Step>,
    /// Those that can be made now.
    pub batch: Batch,
    /// Why the first of the others must wait.
    pub waiting: Option<Refusal>,
}

fn pairs<'a>(cluster: &'a Cluster, set: &'a Set) -> Vec<&'a Record> {
    let records = cluster.records_of(set);
    (records.filter(|record| replicas::require_pair(record).is_ok())).collect()
}

/// Whether the set may need moves, judging by the records alone. Only then must the hosts be inspected.
pub fn is_misplaced(cluster: &Cluster, set: &Set) -> bool {
    let records = pairs(cluster, set);
    let Some(first) = records.first() else {
        return false;
    };
    let eligible = pair::eligible(set, &cluster.nodes);
    let admitted = first.state.copies().filter(|host| eligible.contains(*host));
    admitted.count() < eligible.len().min(2)
        || (records.iter()).any(|record| !record.state.copies().eq(first.state.copies()))
}

/// The best pair among the inspected hosts other than `without`. It includes `with` if that is given.
fn target<'a>(
    cluster: &'a Cluster,
    set: &Set,
    hosts: &'a Inspections,
    without: Option<&str>,
    with: Option<&str>,
) -> Result<[&'a str; 2], Refusal> {
    let (records, eligible) = (pairs(cluster, set), pair::eligible(set, &cluster.nodes));
    let (mut candidates, mut unfit) = (Vec::new(), Vec::new());
    for (host, inspection) in hosts {
        if Some(host.as_str()) == without || inspection.epoch != cluster.epoch {
            continue;
        }
        let is_member = records.iter().any(|r| r.state.part(host).is_some());
        // A drained host may be about to leave, so it joins a set only as a last resort.
        let is_active =
            (cluster.node(host)).is_some_and(|n| n.availability == Availability::Active);
        match relocation::usage(&records, host, hosts, &cluster.policy) {
            Ok(usage) => candidates.push(Candidate {
                host,
                is_eligible: eligible.contains(host) && (is_member || is_active),
                zone: cluster.policy.zones.get(host).map(String::as_str),
                load: usage.into(),
            }),
            Err(why) => unfit.push((host.clone(), why)),
        }
    }
    let is_allowed = |pair: &[&str; 2]| with.is_none_or(|host| pair.contains(&host));
    pair::best(&candidates, &records, is_allowed).ok_or(Refusal::NoPair(unfit))
}

/// The service that would lose its last host if `batch` were written.
fn stranded(cluster: &Cluster, batch: &Batch) -> Option<String> {
    let mut after = cluster.clone();
    for (volume, planned) in batch {
        after.records.get_mut(volume)?.state = planned.state.clone();
    }
    let lost = &runnable(cluster) - &runnable(&after);
    lost.into_iter().next()
}

fn plan(
    cluster: &Cluster,
    record: &Record,
    from: &str,
    to: Option<&str>,
    hosts: &Inspections,
) -> Result<Move, Refusal> {
    relocation::plan(record, from, to, hosts, &cluster.policy)
        .map_err(|refusal| Refusal::Volume(record.identity.name.to_string(), refusal))
}

/// Plans to bring a set together on its best pair. `set` may come from services that are not deployed yet.
///
/// A volume first moves the replica that its services do not depend on. If their host is outside the pair too, all
/// such volumes go to the same host of the pair. The services can then restart there, after which the other replica
/// follows. Call this again after each batch has resynced.
///
/// # Errors
/// A member is unavailable, or the set can have no pair.
pub fn converge(cluster: &Cluster, set: &Set, hosts: &Inspections) -> Result<Convergence, Refusal> {
    let mut convergence = Convergence::default();
    if !is_misplaced(cluster, set) {
        return Ok(convergence);
    }
    let records = pairs(cluster, set);
    let mut members = records.iter().flat_map(|record| record.state.copies());
    if let Some(host) = members.find(|host| !hosts.contains_key(*host)) {
        return Err(Refusal::Unavailable(host.to_owned()));
    }
    let groups = groups(cluster);
    let group = |record: &Record| {
        let name = record.identity.name.as_str();
        groups.iter().find(|group| group.volumes.contains(name))
    };
    let primary = |record: &Record| group(record).and_then(|group| group.primary);
    let mut pair = target(cluster, set, hosts, None, None)?;
    pair.sort_by_key(|&host| {
        let used = records.iter().filter(|r| primary(r) == Some(host)).count();
        let held = (records.iter().filter(|r| r.state.part(host).is_some())).count();
        std::cmp::Reverse((used, held))
    });
    for record in &records {
        let volume = record.identity.name.to_string();
        let route = route(record, primary(record), pair);
        convergence
            .steps
            .extend(route.iter().map(|(from, to)| Step {
                volume: volume.clone(),
                from: (*from).to_owned(),
                to: (*to).to_owned(),
            }));
        let Some(&(from, to)) = route.first() else {
            continue;
        };
        let mut services = group(record).into_iter().flat_map(|group| &group.services);
        let planned = match services.any(|service| service.running_on.contains(from)) {
            true => Err(Refusal::InUse(from.to_owned())),
            false => plan(cluster, record, from, Some(to), hosts),
        };
        let extended = planned.and_then(|planned| {
            let mut batch = convergence.batch.clone();
            batch.insert(volume, planned);
            stranded(cluster, &batch).map_or(Ok(batch), |name| Err(Refusal::LastHost(name)))
        });
        match extended {
            Ok(batch) => convergence.batch = batch,
            Err(refusal) => drop(convergence.waiting.get_or_insert(refusal)),
        }
    }
    Ok(convergence)
}

/// The moves, as source and target, that take a volume to `pair`. The replica on `primary` moves last.
fn route<'a>(
    record: &'a Record,
    primary: Option<&'a str>,
    [first, second]: [&'a str; 2],
) -> Vec<(&'a str, &'a str)> {
    let state = &record.state;
    let stays = primary.or(state.copies().next()).unwrap_or_default();
    let Some(other) = replicas::peer(state, stays) else {
        return Vec::new();
    };
    let mut route = match stays {
        _ if stays == first => vec![(other, second)],
        _ if stays == second => vec![(other, first)],
        _ => vec![(other, first), (stays, second)],
    };
    route.retain(|(from, to)| from != to);
    route
}

/// Plans to move all replicas of a set off `from`: to `to`, or to the best host.
pub fn evacuate(
    cluster: &Cluster,
    set: &Set,
    from: &str,
    to: Option<&str>,
    hosts: &Inspections,
) -> Result<Batch, Refusal> {
    let mut batch = separately(cluster, set, from, to, hosts)?;
    if batch.is_empty() {
        return Ok(batch);
    }
    let mut pair = target(cluster, set, hosts, Some(from), to)?;
    pair.sort_by_key(|host| Some(*host) != to);
    for (volume, planned) in &mut batch {
        let to = pair.into_iter().find(|host| *host != planned.survivor);
        *planned = plan(cluster, &cluster.records[volume], from, to, hosts)?;
    }
    stranded(cluster, &batch).map_or(Ok(batch), |name| Err(Refusal::LastHost(name)))
}

/// Plans each replica on `from` alone.
fn separately(
    cluster: &Cluster,
    set: &Set,
    from: &str,
    to: Option<&str>,
    hosts: &Inspections,
) -> Result<Batch, Refusal> {
    let mut records = pairs(cluster, set);
    records.retain(|record| record.state.part(from).is_some());
    let planned = records.into_iter().map(|record| {
        let to = to.filter(|to| record.state.part(to).is_none());
        let planned = plan(cluster, record, from, to, hosts)?;
        Ok((record.identity.name.to_string(), planned))
    });
    planned.collect()
}

/// The next batch that replaces replicas on the `lost` host. Sets are replaced one at a time.
///
/// A set stays as it is if the lost host has the only current replica of one of its volumes, since that host could
/// still run the services when it returns. If no host can take a whole set, one volume moves alone: a second replica
/// matters more than failover, and the survivor keeps all of them.
pub fn replacement(cluster: &Cluster, lost: &str, hosts: &Inspections) -> Option<Batch> {
    lost_host_replacement(cluster, lost, hosts, &BTreeSet::new())
}

/// The new replicas that are being resynced, except for the volumes in `failed`.
fn resyncing<'a>(
    cluster: &'a Cluster,
    hosts: &Inspections,
    failed: &BTreeSet<String>,
) -> Vec<&'a Record> {
    let is_resyncing = |record: &&Record| {
        let state = &record.state;
        let is_target = |host: &str| {
            let is_new = (state.part(host)).is_some_and(|part| replicas::is_generation(part.back));
            is_new && !state.lease.current.contains(host)
        };
        let has_source = state.copies().all(|host| hosts.contains_key(host));
        replicas::require_pair(record).is_ok()
            && has_source
            && state.copies().any(is_target)
            && !failed.contains(record.identity.name.as_str())
    };
    cluster.records.values().filter(is_resyncing).collect()
}

/// The host whose replica is not current and gets no resync, because it is disconnected or has no disk.
pub fn failed_replica<'a>(record: &'a Record, hosts: &Inspections) -> Option<&'a str> {
    let state = &record.state;
    replicas::require_pair(record).ok()?;
    let stale = state.copies().find(|h| !state.lease.current.contains(*h))?;
    let source = replicas::peer(state, stale)?;
    let is_connected = hosts.get(source)?.replica(record, source)?.connected;
    let own = hosts
        .get(stale)
        .and_then(|host| host.replica(record, stale));
    let is_diskless = own.is_some_and(|replica| replica.disk == DiskState::Diskless);
    (!is_connected || is_diskless).then_some(stale)
}

/// The next batch that moves a set away from a running host, where the replica of a volume in `failed` has long been a
/// [`failed_replica`].
pub fn failed_disk_replacement(
    cluster: &Cluster,
    hosts: &Inspections,
    failed: &BTreeSet<String>,
) -> Option<Batch> {
    let resyncing = resyncing(cluster, hosts, failed);
    failed.iter().find_map(|name| {
        let from = failed_replica(cluster.records.get(name)?, hosts)?;
        let set = cluster.set_of(name);
        let is_ours = |record: &&Record| set.volumes.contains(record.identity.name.as_str());
        let batch = evacuate(cluster, &set, from, None, hosts).ok();
        batch.filter(|batch| !batch.is_empty() && resyncing.iter().all(is_ours))
    })
}

/// [`replacement`], without waiting for the resyncs of the volumes in `failed`.
pub fn lost_host_replacement(
    cluster: &Cluster,
    lost: &str,
    hosts: &Inspections,
    failed: &BTreeSet<String>,
) -> Option<Batch> {
    if hosts.contains_key(lost) {
        return None;
    }
    let resyncing = resyncing(cluster, hosts, failed);
    cluster.sets().iter().find_map(|set| {
        // The rest of an interrupted batch does not wait.
        if !(resyncing.iter()).all(|record| set.volumes.contains(record.identity.name.as_str())) {
            return None;
        }
        let batch = match evacuate(cluster, set, lost, None, hosts) {
            Ok(batch) => batch,
            Err(Refusal::NoPair(_) | Refusal::Volume(_, relocation::Refusal::NoTarget(_)))
                if resyncing.is_empty() =>
            {
                first_movable(cluster, set, lost, hosts)?
            }
            Err(_) => return None,
        };
        // A connected replica means that only the host's `hived` and Docker are down.
        let is_disconnected = |(volume, planned): (&String, &Move)| {
            let replica =
                hosts[&planned.survivor].replica(&cluster.records[volume], &planned.survivor);
            replica.is_some_and(|replica| !replica.connected)
        };
        (!batch.is_empty() && batch.iter().all(is_disconnected)).then_some(batch)
    })
}

fn first_movable(cluster: &Cluster, set: &Set, lost: &str, hosts: &Inspections) -> Option<Batch> {
    let mut batch = Batch::new();
    for record in pairs(cluster, set) {
        match relocation::plan(record, lost, None, hosts, &cluster.policy) {
            Ok(planned) if batch.is_empty() => {
                batch.insert(record.identity.name.to_string(), planned);
            }
            Ok(_) | Err(relocation::Refusal::NoTarget(_)) => {}
            Err(_) if record.state.part(lost).is_none() => {}
            Err(_) => return None,
        }
    }
    Some(batch)
}
