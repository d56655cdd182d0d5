//! `hive volumes snapshot`. A snapshot is a thin snapshot of one replica, as a backup takes it.
//!
//! The volumes of a placement set are snapshotted at one instant. Those snapshots are restored and deleted together.

use hive_context::{calendar, output};
use hive_volumes::inspection::Request;
use hive_volumes::storage::{Kind, Snapshot, SnapshotName};
use hive_volumes::{Record, VolumeName, decision, replicas};
use serde::Serialize;

use crate::{Error, Goal, Observation, Operation, Plan};

/// Scripts for release 0.3.0 snapshot each volume of a set in turn. Within so many seconds, the first command serves all.
const SAME_RUN: u64 = 300;

/// A snapshot on a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Entry {
    /// The volume, which may no longer exist.
    pub volume: String,
    /// Its name.
    pub name: SnapshotName,
    /// The host that has it.
    pub host: String,
    /// Why it exists.
    pub kind: Kind,
    /// When it was taken, in Unix time.
    pub created: u64,
    /// Whether it can be restored.
    pub consistent: bool,
}

pub(crate) fn time(seconds: u64) -> String {
    let time = calendar::utc(seconds.cast_signed());
    format!("{} {} UTC", time.date(), time.time())
}

/// The snapshots on the responding hosts, of one volume or all.
pub fn list(observation: &Observation, volume: Option<&str>) -> Vec<Entry> {
    let mut entries = Vec::new();
    for (host, inspection) in &observation.inspections {
        let snapshots = inspection.groups.values().flat_map(|g| g.all_snapshots());
        let snapshots = snapshots.filter(|s| volume.is_none_or(|volume| volume == s.volume));
        entries.extend(snapshots.map(|snapshot| Entry {
            volume: snapshot.volume.to_owned(),
            host: host.clone(),
            kind: snapshot.name.kind(),
            created: snapshot.created(),
            consistent: snapshot.is_consistent(),
            name: snapshot.name,
        }));
    }
    entries.sort_by(|a, b| (&a.volume, a.created).cmp(&(&b.volume, b.created)));
    entries
}

/// The entries as a table.
pub fn text(entries: &[Entry]) -> String {
    let row = |entry: &Entry| {
        let kind = match (entry.kind, entry.consistent) {
            (Kind::Former, true) => "former replica",
            (Kind::Former, false) => "former replica, inconsistent",
            (Kind::Resync, _) => "before a resync",
            _ if entry.name.to_string().starts_with("hive-update-") => "before an update",
            _ if entry.name.to_string().starts_with("hive-rollback-") => "before a rollback",
            (_, false) => "manual, incomplete",
            _ => "manual",
        };
        let (volume, host) = (entry.volume.clone(), entry.host.clone());
        vec![
            volume,
            entry.name.to_string(),
            host,
            time(entry.created),
            kind.to_owned(),
        ]
    };
    let rows: Vec<_> = entries.iter().map(row).collect();
    output::table(&["VOLUME", "SNAPSHOT", "HOST", "CREATED", "KIND"], &rows)
}

/// A snapshot, followed by those that were taken together with it.
fn taken_with<'a>(observation: &'a Observation, entry: &Entry) -> Vec<Snapshot<'a>> {
    let groups = observation.inspections[&entry.host].groups.values();
    let all = groups.flat_map(|group| group.all_snapshots());
    let (mut own, mut others): (Vec<_>, Vec<_>) = all
        .filter(|found| found.name == entry.name && found.created() == entry.created)
        .partition(|found| found.volume == entry.volume);
    let set = own.first().and_then(Snapshot::set);
    others.retain(|other| set.is_some() && other.set() == set);
    own.append(&mut others);
    own
}

/// The host on which a volume is in use.
fn user<'a>(observation: &Observation, record: &'a Record) -> Option<&'a str> {
    let mut hosts = record.state.copies();
    hosts.find(|host| observation.replica(record, host).is_some_and(|r| r.primary))
}

/// Whether `host` has a current replica to which no other host writes.
fn can_freeze(observation: &Observation, record: &Record, host: &str) -> bool {
    let own = |other: &str| observation.replica(record, other).filter(|_| other == host);
    decision::usable_on(&record.state, observation.epoch, own).is_some()
        && user(observation, record).is_none_or(|user| user == host)
}

fn unchanged(message: String) -> Plan {
    Plan {
        summary: vec![message],
        ..Plan::default()
    }
}

/// Plans a snapshot of a volume and the others of its placement set, on the host that uses them, or else on one with
/// current replicas.
///
/// # Errors
/// The volume is unusable, or the name is taken.
pub fn create(
    observation: &Observation,
    name: &str,
    snapshot: &SnapshotName,
) -> Result<Plan, Error> {
    let record = observation.pair(name)?;
    let refused = |cause| Error::refused(record, cause);
    let usable = observation.usable_on(record);
    let usable =
        usable.ok_or_else(|| refused("it has no usable replica; see `hive doctor volumes`"))?;
    if snapshot.kind() != Kind::Manual {
        return Err(refused(
            "snapshot names that start with `former-` or `resync-` are reserved",
        ));
    }
    if let Ok(entry) = find(observation, name, snapshot, None)
        && entry.consistent
        && observation.time.abs_diff(entry.created) < SAME_RUN
        && let Some(first) = taken_with(observation, &entry)
            .first()
            .and_then(Snapshot::set)
        && first != name
    {
        return Ok(unchanged(format!(
            "volume {name}: snapshot {snapshot} was taken with that of {first} at {}",
            time(entry.created)
        )));
    }
    let set = observation.cluster().set_of(name);
    let others =
        || (observation.pairs_of(&set)).filter(|other| other.identity.name.as_str() != name);
    let count = |host: &str| {
        others()
            .filter(|other| can_freeze(observation, other, host))
            .count()
    };
    let hosts = (record.state.copies()).filter(|host| can_freeze(observation, record, host));
    let host = hosts.max_by_key(|host| count(host)).unwrap_or(usable);
    let (others, left_out): (Vec<_>, Vec<_>) =
        others().partition(|other| can_freeze(observation, other, host));
    let mut plan = Plan::default();
    for member in [record].iter().chain(&others) {
        let name = member.identity.name.as_str();
        if (list(observation, Some(name)).iter()).any(|entry| entry.name == *snapshot) {
            return Err(Error::refused(
                member,
                format!("snapshot {snapshot} already exists"),
            ));
        }
        plan.summary
            .push(format!("volume {name}: snapshot {snapshot} on {host}"));
    }
    plan.summary.extend(left_out.iter().map(|other| {
        format!(
            "volume {} is used with it but gets no snapshot, since it is not usable on {host}; see `hive doctor volumes`",
            other.identity.name
        )
    }));
    let (volume, snapshot) = (record.identity.name.clone(), snapshot.clone());
    let others = Vec::from_iter(others.iter().map(|other| other.identity.name.clone()));
    let request = match others.is_empty() {
        true => Request::CreateSnapshot { volume, snapshot },
        false => Request::CreateSnapshotSet {
            volume,
            others,
            snapshot,
        },
    };
    plan.operations = vec![Operation::Request(host.to_owned(), request)];
    Ok(plan)
}

fn find(
    observation: &Observation,
    name: &str,
    snapshot: &SnapshotName,
    host: Option<&str>,
) -> Result<Entry, Error> {
    let mut entries = list(observation, Some(name));
    entries.retain(|entry| entry.name == *snapshot && host.is_none_or(|host| host == entry.host));
    let cause = match <[Entry; 1]>::try_from(entries) {
        Ok([entry]) => return Ok(entry),
        Err(none) if none.is_empty() => {
            format!("no responding host has snapshot {snapshot}; see `hive volumes snapshot list`")
        }
        Err(_) => format!("several hosts have snapshot {snapshot}; choose one with `--on HOST`"),
    };
    let volume = name.to_owned();
    Err(Error::Refused { volume, cause })
}

/// Plans to delete a snapshot and those that were taken with it.
pub fn delete(
    observation: &Observation,
    volume: &VolumeName,
    snapshot: &SnapshotName,
    host: Option<&str>,
) -> Result<Plan, Error> {
    let name = volume.as_str();
    // Scripts for release 0.3.0, and the doctor's steps, delete the snapshot of each volume of a set in turn.
    if observation.cluster().set_of(name).volumes.len() > 1
        && (observation.reports.keys()).all(|host| observation.inspections.contains_key(host))
        && (list(observation, Some(name)).iter()).all(|entry| entry.name != *snapshot)
    {
        return Ok(unchanged(format!(
            "volume {name} has no snapshot {snapshot}"
        )));
    }
    let entry = find(observation, name, snapshot, host)?;
    let (mut plan, host) = (Plan::default(), &entry.host);
    // The named one goes last, so that the same command finishes after an interruption.
    let members = taken_with(observation, &entry).into_iter().rev();
    for volume in members.filter_map(|member| VolumeName::new(member.volume).ok()) {
        plan.summary.push(format!(
            "volume {volume}: snapshot {snapshot} of {} is deleted from {host}",
            time(entry.created)
        ));
        let snapshot = snapshot.clone();
        let request = Request::DeleteSnapshot { volume, snapshot };
        plan.operations
            .push(Operation::Request(host.clone(), request));
    }
    Ok(plan)
}

/// Plans to return a volume, and those that were snapshotted with it, to a snapshot. The present content of each is kept
/// as a former replica.
///
/// # Errors
/// A volume is in use, or there is no such consistent snapshot.
pub fn restore(
    observation: &Observation,
    name: &str,
    snapshot: &SnapshotName,
    host: Option<&str>,
) -> Result<Plan, Error> {
    observation.pair(name)?;
    let entry = find(observation, name, snapshot, host)?;
    let mut plan = Plan::default();
    let mut left_out = observation.cluster().set_of(name).volumes;
    for member in taken_with(observation, &entry) {
        // Another volume may have been removed or recreated since.
        let is_own = |record: &&Record| {
            member.volume == name || member.storage.has_tag(&record.identity.tag())
        };
        let Some(record) = observation.pair(member.volume).ok().filter(is_own) else {
            continue;
        };
        if member.set().is_some() && !member.is_consistent() {
            let cause = format!("the creation of snapshot {snapshot} was interrupted; delete it");
            return Err(Error::refused(record, cause));
        }
        plan.extend(restore_one(observation, record, &entry)?);
        left_out.remove(member.volume);
    }
    let note = |other| format!("volume {other} is used with it and keeps its present content");
    plan.summary.extend(left_out.iter().map(note));
    Ok(plan)
}

fn restore_one(observation: &Observation, record: &Record, entry: &Entry) -> Result<Plan, Error> {
    let (name, snapshot) = (record.identity.name.as_str(), &entry.name);
    let (host, created) = (entry.host.clone(), entry.created);
    if let Some(user) = user(observation, record) {
        let services = observation.services.get(name).into_iter().flatten();
        let services: Vec<String> = services.map(|service| format!(" {service}=0")).collect();
        let cause = match services.is_empty() {
            true => format!("it is in use on {user}; stop its containers first"),
            false => format!(
                "it is in use on {user}; stop its services first with `hive ssh -t {} -- sudo docker service scale{}`",
                observation.manager(),
                services.concat()
            ),
        };
        return Err(Error::refused(record, cause));
    }
    let volume = record.identity.name.clone();
    let mut goals = vec![Goal::Usable(volume.clone())];
    // Both replicas are set aside with the same content, and one of them is enough.
    let peer = record
        .state
        .part(&host)
        .and(replicas::peer(&record.state, &host));
    let peer = peer.filter(|peer| {
        observation.is_redundant(record) && observation.inspections.contains_key(*peer)
    });
    goals.extend(peer.map(|peer| Goal::set_aside(observation, record, peer)));
    let request = Request::Accept {
        volume,
        snapshot: Some(snapshot.clone()),
    };
    Ok(Plan {
        summary: vec![
            format!(
                "volume {name} returns to snapshot {snapshot} of {}",
                time(created)
            ),
            "  its present content is kept as a former replica until you delete that".to_owned(),
            match replicas::is_single(&record.state) {
                true => format!("  both are on {host}, which has its only replica"),
                false => {
                    format!("  it has one replica, on {host}, until the other has resynced in full")
                }
            },
        ],
        operations: vec![Operation::Request(host, request)],
        goals,
    })
}
