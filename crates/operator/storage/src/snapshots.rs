//! `hive volumes snapshot`. A snapshot is a thin snapshot of one replica, as a backup takes it.

use hive_context::{calendar, output};
use hive_volumes::VolumeName;
use hive_volumes::inspection::Request;
use hive_volumes::replicas;
use hive_volumes::storage::{Kind, SnapshotName};
use serde::Serialize;

use crate::{Error, Goal, Observation, Operation, Plan};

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

/// Plans a snapshot on the host that uses the volume, or else on one with a current replica.
///
/// # Errors
/// The volume is unusable, or the name is taken.
pub fn create(
    observation: &Observation,
    name: &str,
    snapshot: &SnapshotName,
) -> Result<Plan, Error> {
    let record = observation.pair(name)?;
    let refused = |cause: String| Error::refused(record, cause);
    let host = observation.usable_on(record);
    let host =
        host.ok_or_else(|| refused("it has no usable replica; see `hive doctor volumes`".into()))?;
    if snapshot.kind() != Kind::Manual {
        return Err(refused(
            "snapshot names that start with `former-` or `resync-` are reserved".into(),
        ));
    }
    if list(observation, Some(name))
        .iter()
        .any(|e| e.name == *snapshot)
    {
        return Err(refused(format!("snapshot {snapshot} already exists")));
    }
    let request = Request::CreateSnapshot {
        volume: record.identity.name.clone(),
        snapshot: snapshot.clone(),
    };
    Ok(Plan {
        summary: vec![format!("volume {name}: snapshot {snapshot} on {host}")],
        operations: vec![Operation::Request(host.to_owned(), request)],
        goals: Vec::new(),
    })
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

/// Plans to delete a snapshot.
///
/// # Errors
/// There is no such snapshot, or several.
pub fn delete(
    observation: &Observation,
    volume: &VolumeName,
    snapshot: &SnapshotName,
    host: Option<&str>,
) -> Result<Plan, Error> {
    let Entry { host, created, .. } = find(observation, volume.as_str(), snapshot, host)?;
    let request = Request::DeleteSnapshot {
        volume: volume.clone(),
        snapshot: snapshot.clone(),
    };
    Ok(Plan {
        summary: vec![format!(
            "volume {volume}: snapshot {snapshot} of {} is deleted from {host}",
            time(created)
        )],
        operations: vec![Operation::Request(host, request)],
        goals: Vec::new(),
    })
}

/// Plans to return a volume to a snapshot. The present content is kept as a former replica.
///
/// # Errors
/// The volume is in use, or there is no such consistent snapshot.
pub fn restore(
    observation: &Observation,
    name: &str,
    snapshot: &SnapshotName,
    host: Option<&str>,
) -> Result<Plan, Error> {
    let record = observation.pair(name)?;
    let Entry { host, created, .. } = find(observation, name, snapshot, host)?;
    let mut members = record.state.copies();
    if let Some(user) = members.find(|h| observation.replica(record, h).is_some_and(|r| r.primary))
    {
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
            format!("  it has one replica, on {host}, until the other has resynced in full"),
        ],
        operations: vec![Operation::Request(host, request)],
        goals,
    })
}
