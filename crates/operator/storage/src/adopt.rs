//! `hive volumes adopt`: recreates the records of DRBD 8.4 volumes from the hosts' disks, after the swarm's state is lost.

use std::collections::{BTreeMap, BTreeSet};

use hive_volumes::inspection::Inspections;
use hive_volumes::lease::Lease;
use hive_volumes::plan::{Site, Wanted};
use hive_volumes::record::document::RECORD_VERSION;
use hive_volumes::storage::LogicalVolume;
use hive_volumes::upkeep::BLANK;
use hive_volumes::{
    Birth, FileSystem, Identity, Module, Part, PartKind, Record, State, VolumeName, replicas, room,
};

use crate::{Error, Goal, Observation, Operation, Plan};

/// No swarm has this epoch, so the hosts trust the record only once both replicas agree.
const UNCONFIRMED: u64 = u64::MAX;

/// A replica on a disk.
#[derive(Debug, Clone, Copy)]
pub struct Found<'a> {
    /// The host.
    pub host: &'a str,
    /// The volume group.
    pub group: &'a str,
    /// The logical volume.
    pub storage: &'a LogicalVolume,
}

/// The replicas on the hosts' disks by volume name, whether or not the swarm knows them.
pub fn on_disks(hosts: &Inspections) -> BTreeMap<&str, Vec<Found<'_>>> {
    let mut all: BTreeMap<&str, Vec<Found<'_>>> = BTreeMap::new();
    for (host, inspection) in hosts {
        for (group, volumes) in &inspection.groups {
            for storage in &volumes.0 {
                let is_replica = VolumeName::new(&storage.name).is_ok()
                    && storage.instance().is_some()
                    && !storage.has_tag(BLANK);
                if is_replica {
                    let found = Found {
                        host,
                        group,
                        storage,
                    };
                    all.entry(&storage.name).or_default().push(found);
                }
            }
        }
    }
    all
}

/// Plans to adopt those of the `wanted` volumes that are on a disk and have no record. Replicas on the `ignored` hosts
/// do not count. `now` is the Unix time.
///
/// # Errors
/// The disks do not show which replicas belong together, or a new volume has taken the name.
pub fn plan(
    observation: &Observation,
    wanted: &[Wanted],
    site: &Site,
    ignored: &BTreeSet<String>,
    now: u64,
) -> Result<Plan, Error> {
    let records = &observation
        .records
        .as_ref()
        .ok_or(Error::NoRecords)?
        .volumes;
    let mut on_disks = on_disks(&observation.inspections);
    let mut plan = Plan::default();
    for want in wanted {
        let mut found = on_disks.remove(want.name.as_str()).unwrap_or_default();
        found.retain(|replica| !ignored.contains(replica.host));
        let refused = |cause: String| Error::Refused {
            volume: want.name.clone(),
            cause,
        };
        if let Some(record) = records.get(&want.name) {
            let birthmark = Some(record.identity.birthmark.as_str());
            let is_blocked = found.iter().any(|f| f.storage.instance() != birthmark);
            if is_blocked && record.state.birth == Birth::Unborn {
                return Err(refused(format!(
                    "a new, empty volume has its name; remove that first with `hive build-volumes -D -l {}`, which keeps the old replicas",
                    want.name
                )));
            }
            if record.state.lease.epoch == UNCONFIRMED {
                plan.goals.push(Goal::Usable(record.identity.name.clone()));
            }
        } else if !found.is_empty() {
            if site.module != Module::Drbd84 {
                return Err(refused(replicas::Error::Drbd9.to_string()));
            }
            if let Some(other) = records
                .values()
                .find(|r| u16::from(r.identity.id) == want.id)
            {
                let other = &other.identity.name;
                return Err(refused(format!(
                    "volume {other} has its device ID; set another `device_id`"
                )));
            }
            plan.extend(adopt(observation, want, site, found, now).map_err(refused)?);
        }
    }
    let hosts = site.hosts.keys();
    let unseen: Vec<_> = hosts
        .filter(|h| !observation.inspections.contains_key(*h))
        .cloned()
        .collect();
    if !plan.operations.is_empty() && !unseen.is_empty() {
        plan.summary.push(format!(
            "the disks of {} could not be listed, and may have newer replicas",
            unseen.join(", ")
        ));
    }
    Ok(plan)
}

fn adopt(
    observation: &Observation,
    want: &Wanted,
    site: &Site,
    mut found: Vec<Found<'_>>,
    now: u64,
) -> Result<Plan, String> {
    let name = VolumeName::new(&want.name).map_err(|error| error.to_string())?;
    found.sort_by_key(|replica| std::cmp::Reverse(replica.storage.generation()));
    let first = found[0];
    let newest = found
        .iter()
        .take_while(|f| f.storage.generation() == first.storage.generation());
    let members: Vec<Found<'_>> = newest.copied().collect();
    let is_related = |f: &Found<'_>| f.storage.instance() == first.storage.instance();
    if members.len() > 2 || !found.iter().all(is_related) {
        let hosts: Vec<&str> = found.iter().map(|replica| replica.host).collect();
        return Err(format!(
            "the replicas on {} are not one pair; leave out the older ones with `--without HOST`",
            hosts.join(", ")
        ));
    }
    let identity = Identity {
        version: RECORD_VERSION,
        name: name.clone(),
        birthmark: first.storage.instance().unwrap_or_default().to_owned(),
        id: u8::try_from(want.id).map_err(|_| "its device ID is above 255")?,
        file_system: FileSystem::named(&want.file_system).ok_or("its `fstype` is unknown")?,
        group: first.group.to_owned(),
        pool: first
            .storage
            .pool
            .clone()
            .ok_or("it is not in a thin pool")?,
        module: Module::Drbd84,
        peers: 1,
        secret: site.secret.clone(),
    };
    let bytes = members.iter().map(|f| f.storage.bytes).min().unwrap_or(0);
    let part = |node_id, back| Part {
        node_id,
        kind: PartKind::Copy,
        back,
    };
    let parts = members.iter().zip(0..);
    let parts = parts.map(|(f, node_id)| (f.host.to_owned(), part(node_id, f.storage.back())));
    let mut state = State {
        // Above any revision that the disks have seen, so that new generations are too.
        turn: now,
        size: want.size.min(bytes.saturating_sub(room::notes(bytes, 1))),
        on_no_quorum: site.on_no_quorum,
        hosts: parts.collect(),
        birth: Birth::Formatted,
        lease: Lease {
            holder: None,
            current: members.iter().map(|f| f.host.to_owned()).collect(),
            epoch: UNCONFIRMED,
        },
        removal: None,
        origin: None,
    };
    let summary = if let [a, b] = members[..] {
        format!(
            "volume {name} is adopted with the replicas on {} and {}",
            a.host, b.host
        )
    } else if site.hosts.len() == 1 {
        state.lease.epoch = observation.epoch;
        format!(
            "volume {name} is adopted with its replica on {}; if it ever had a second one, writes that only that had will be missing",
            first.host
        )
    } else {
        let fit = site.hosts.iter().filter(|(host, hive)| {
            hive.disk.is_some() && *host != first.host && !want.diskless.contains(*host)
        });
        let peer = fit.min_by_key(|(host, _)| !observation.responds(host));
        let (peer, _) = peer.ok_or("no second host has a disk for mirrored volumes")?;
        state
            .hosts
            .insert(peer.clone(), part(1, first.storage.generation()));
        let record = Record {
            identity: identity.clone(),
            state,
            config: String::new(),
            version: 0,
        };
        state =
            replicas::accept(&record, first.host, observation.epoch).map_err(|e| e.to_string())?;
        format!(
            "volume {name} is adopted with the only replica found, on {}, and resyncs to {peer}; writes that only another host had will be missing",
            first.host
        )
    };
    Ok(Plan {
        summary: vec![summary],
        operations: vec![Operation::Create(Box::new((identity, state)))],
        goals: vec![Goal::Usable(name)],
    })
}
