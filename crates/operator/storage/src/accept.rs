//! `hive volumes accept`: continues with data that is not known to have every acknowledged write.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use hive_volumes::Record;
use hive_volumes::inspection::{Replica, Request};
use hive_volumes::seen::DiskState;
use hive_volumes::storage::{Kind, SnapshotName};

use crate::snapshots::time;
use crate::{Error, Goal, Observation, Operation, Plan};

/// Consistent data that a volume can continue with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// The host that has it.
    pub host: String,
    /// The snapshot, or `None` for the replica.
    pub snapshot: Option<SnapshotName>,
    /// What is known about it.
    pub description: String,
}

impl Candidate {
    fn is_replica_on(&self, host: &str) -> bool {
        self.host == host && self.snapshot.is_none()
    }

    /// The command that accepts it.
    pub fn command<'a>(&'a self, volume: &'a str) -> Vec<String> {
        let words = ["hive", "volumes", "accept", volume, "--on", &self.host];
        let snapshot = (self.snapshot.iter()).flat_map(|s| ["--snapshot".into(), s.to_string()]);
        words
            .map(str::to_owned)
            .into_iter()
            .chain(snapshot)
            .collect()
    }
}

/// What the responding hosts have. The replica on the host that is best for the volume's set comes first, and then
/// whatever is most likely to be the newest.
pub fn candidates(observation: &Observation, record: &Record) -> Vec<Candidate> {
    let set = unusable_set(observation, record).into_iter();
    let all = Vec::from_iter(set.map(|record| ranked(observation, record)));
    let best_host = observation
        .reports
        .keys()
        .chain(observation.inspections.keys())
        .max_by_key(|&host| {
            let is_replica = |found: &Candidate| found.is_replica_on(host);
            let has = all.iter().filter(|list| list.iter().any(is_replica));
            let is_best = all
                .iter()
                .filter(|list| list.first().is_some_and(is_replica));
            (has.count(), is_best.count(), Reverse(host))
        });
    let mut candidates = ranked(observation, record);
    if let Some(host) = best_host.filter(|_| all.len() > 1) {
        candidates.sort_by_key(|found| !found.is_replica_on(host));
    }
    candidates
}

fn is_unusable(observation: &Observation, record: &Record) -> bool {
    observation.usable_on(record).is_none() && !observation.is_converging(record)
}

/// The unusable volumes in the set of `record`.
fn unusable_set<'a>(observation: &'a Observation, record: &Record) -> Vec<&'a Record> {
    let set = observation.cluster().set_of(record.identity.name.as_str());
    let records = observation.pairs();
    let records = records.filter(|record| set.volumes.contains(record.identity.name.as_str()));
    records
        .filter(|record| is_unusable(observation, record))
        .collect()
}

/// The candidates of one volume, most likely to be the newest first.
fn ranked(observation: &Observation, record: &Record) -> Vec<Candidate> {
    let lease = &record.state.lease;
    let mut found = Vec::new();
    let responding = record.state.copies().filter(|h| observation.responds(h));
    for host in responding {
        let replica = observation.replica(record, host);
        let Some(replica) = replica.filter(|replica| replica.is_consistent()) else {
            continue;
        };
        let is_current = lease.current.contains(host);
        let has_failed = observation.has_failed(record, host);
        let history = match (
            replica.primary,
            is_current,
            lease.epoch == observation.epoch,
        ) {
            (true, ..) => "it is in use there",
            _ if has_failed => "its disk failed, so it may lack writes",
            (_, true, true) => "the record calls it current",
            (_, true, false) => "it was current when the recovered manager last heard of it",
            (_, false, _) => "the record says that it lacks writes",
        };
        let description = format!("the replica on {host} ({:?}; {history})", replica.disk);
        let generation = observation.group(record, host);
        let generation = generation.map_or(0, |group| group.generation(&record.identity));
        // A current replica whose disk failed lacks only the writes of a moment, and a stale one any number.
        let is_recent = replica.is_promotable() || has_failed;
        let flags = [replica.primary, is_recent, is_current];
        found.push(((true, generation, flags), host, None, description));
    }
    for host in observation.inspections.keys() {
        let snapshots = observation.snapshots(record, host).into_iter();
        for snapshot in snapshots.filter(|snapshot| snapshot.is_consistent()) {
            let (name, when) = (&snapshot.name, time(snapshot.created()));
            let description = match name.kind() {
                Kind::Resync => format!("the replica on {host} before its resync of {when}"),
                Kind::Former => format!("the former replica on {host}, set aside at {when}"),
                _ => format!("snapshot {name} on {host}, taken at {when}"),
            };
            let rank = (false, snapshot.created(), [false; 3]);
            found.push((rank, host.as_str(), Some(snapshot.name), description));
        }
    }
    found.sort_by_key(|(rank, ..)| Reverse(*rank));
    let candidates = found
        .into_iter()
        .map(|(_, host, snapshot, description)| Candidate {
            host: host.to_owned(),
            snapshot,
            description,
        });
    candidates.collect()
}

/// Plans to accept the replica or a snapshot on `host`, or the best candidate. With a replica, the other unusable
/// volumes of its set are accepted on the same host.
///
/// # Errors
/// The volume is usable without that, or there is no such data.
pub fn plan(
    observation: &Observation,
    name: &str,
    host: Option<&str>,
    snapshot: Option<&SnapshotName>,
) -> Result<Plan, Error> {
    let record = observation.pair(name)?;
    if let Some(usable) = observation.usable_on(record) {
        let summary = format!("volume {name} is usable on {usable}, so there is nothing to accept");
        return match host.is_none_or(|host| host == usable) && snapshot.is_none() {
            true => Ok(Plan {
                summary: vec![summary],
                ..Plan::default()
            }),
            false => Err(Error::refused(
                record,
                format!(
                    "it is usable on {usable}; to go back to a snapshot, use `hive volumes snapshot restore`"
                ),
            )),
        };
    }
    if observation.is_converging(record) {
        let cause = "both replicas are connected, and it becomes usable once they agree";
        return Err(Error::refused(record, cause));
    }
    let all = candidates(observation, record);
    let chosen = all.iter().find(|candidate| {
        let is_any = host.is_none() && snapshot.is_none();
        is_any
            || host.is_none_or(|host| host == candidate.host)
                && candidate.snapshot.as_ref() == snapshot
    });
    let cause =
        "no responding host has such a consistent replica or snapshot; see `hive doctor volumes`";
    let chosen = chosen.ok_or_else(|| Error::refused(record, cause))?;
    let mut plan = accept(observation, record, chosen, &all)?;
    let others = unusable_set(observation, record).into_iter();
    for other in others.filter(|other| other.identity.name != record.identity.name) {
        let all = ranked(observation, other);
        let same = all.iter().find(|found| found.is_replica_on(&chosen.host));
        match same.filter(|_| chosen.snapshot.is_none()) {
            Some(same) => plan.extend(accept(observation, other, same, &all)?),
            None => plan.summary.push(format!(
                "volume {} is used with it and stays unusable; see `hive doctor volumes`",
                other.identity.name
            )),
        }
    }
    Ok(plan)
}

/// Plans to accept what is left of the volumes that are unusable without the `lost` hosts.
pub fn without(
    observation: &Observation,
    lost: &BTreeSet<String>,
    is_selected: impl Fn(&str) -> bool,
) -> Result<Plan, Error> {
    let mut plan = Plan::default();
    for record in observation.pairs() {
        let is_affected = record.state.copies().any(|host| lost.contains(host));
        if !is_affected
            || !is_unusable(observation, record)
            || !is_selected(record.identity.name.as_str())
        {
            continue;
        }
        let all = candidates(observation, record);
        if let Some(chosen) = all.iter().find(|found| !lost.contains(&found.host)) {
            plan.extend(accept(observation, record, chosen, &all)?);
        }
    }
    Ok(plan)
}

fn accept(
    observation: &Observation,
    record: &Record,
    chosen: &Candidate,
    all: &[Candidate],
) -> Result<Plan, Error> {
    let (volume, host) = (&record.identity.name, chosen.host.as_str());
    let others: Vec<&str> = record.state.copies().filter(|h| *h != host).collect();
    // A primary that has lost both its disk and its peer is suspended, and its services cannot be stopped.
    let is_serving = |r: Replica| r.primary && (r.connected || r.disk != DiskState::Diskless);
    let is_used = |host: &&&str| observation.replica(record, host).is_some_and(is_serving);
    if let Some(user) = others.iter().find(is_used) {
        let cause =
            format!("it is in use on {user}; accept that replica, or stop its services first");
        return Err(Error::refused(record, cause));
    }
    let mut summary = vec![format!(
        "volume {volume} continues with {}",
        chosen.description
    )];
    let alternatives = all.iter().filter(|candidate| *candidate != chosen);
    summary.extend(alternatives.map(|other| format!("  not used: {}", other.description)));
    let lease = &record.state.lease;
    // If both disks failed, the record does not know which replica is newer.
    let has_reliable_peer = !others.iter().any(|h| observation.has_failed(record, h));
    let is_behind =
        chosen.snapshot.is_some() || (!lease.current.contains(host) && has_reliable_peer);
    let loss = match is_behind {
        true => "will be missing",
        false => "may exist, and would be missing",
    };
    let names = match others.is_empty() {
        true => "any other host".to_owned(),
        false => others.join(" or "),
    };
    summary.push(format!("  writes that only {names} acknowledged {loss}"));
    if !observation.inspections.contains_key(host) {
        let cause = format!("{host} cannot list its disks; see `hive status`");
        return Err(Error::refused(record, cause));
    }
    summary.push(format!(
            "  the replica on {names} never overwrites this data, and is kept as a snapshot until you delete it"
        ));
    let request = Request::Accept {
        volume: volume.clone(),
        snapshot: chosen.snapshot.clone(),
    };
    Ok(Plan {
        summary,
        operations: vec![Operation::Request(host.to_owned(), request)],
        goals: vec![Goal::Usable(volume.clone())],
    })
}
