//! Moving a DRBD 8.4 replica to another host, on request or because its host has been gone for too long.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::inspection::Inspections;
use crate::record::{Record, State};
use crate::replicas;
use crate::sets::{Cluster, moves};
use crate::verify::Schedule;

/// The name of the swarm config that holds the [`Policy`].
pub const POLICY_CONFIG: &str = "hive.volume-policy";

/// What the inventory says about placement. `hive build-volumes` stores it in the swarm unless it is the default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Policy {
    /// How long a host may be gone before its replicas are replaced, in seconds. `None` turns that off.
    pub replace_after: Option<u64>,
    /// The hosts that must not hold a replica, by volume.
    pub diskless: BTreeMap<String, BTreeSet<String>>,
    /// Availability zones by host.
    pub zones: BTreeMap<String, String>,
    /// The volumes of each [shared set](crate::sets::Set::is_shared), so that it has a primary before its services
    /// are created.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shared: Vec<BTreeSet<String>>,
    /// When scheduled verifies may run.
    #[serde(skip_serializing_if = "Schedule::is_default")]
    pub verify: Schedule,
    /// The minimum resync rate of a busy volume in MiB/s, unless it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resync_min_rate: Option<u64>,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            replace_after: Some(30 * 60),
            diskless: BTreeMap::new(),
            zones: BTreeMap::new(),
            shared: Vec::new(),
            verify: Schedule::default(),
            resync_min_rate: None,
        }
    }
}

/// A planned move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// The host that loses its replica.
    pub from: String,
    /// The host that gets one.
    pub to: String,
    /// The host that it resyncs from.
    pub survivor: String,
    /// The state to write.
    pub state: State,
}

/// Why a replica cannot move.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The record does not allow it.
    #[error(transparent)]
    Record(#[from] replicas::Error),
    /// A host that is needed gave no inspection.
    #[error("{0} is unreachable or needs `hive upgrade`")]
    Unavailable(String),
    /// The host that would lose its replica uses it.
    #[error("it is in use on {0}")]
    InUse(String),
    /// The named host cannot take it.
    #[error("{0} {1}")]
    Unfit(String, Unfit),
    /// No host can take it.
    #[error("no other host can take it{}", reasons(.0))]
    NoTarget(Vec<(String, Unfit)>),
}

/// Why a host cannot take a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Unfit {
    /// The inventory forbids it.
    #[error("is listed in `diskless`")]
    Diskless,
    /// It lacks the volume's pool.
    #[error("does not have the volume's thin pool")]
    NoPool,
    /// The pool is too small or too full.
    #[error("has too little free space in its thin pool")]
    NoSpace,
    /// Another logical volume has the name.
    #[error("has an unrelated logical volume of that name")]
    NameTaken,
}

pub(crate) fn reasons(hosts: &[(String, Unfit)]) -> String {
    let reasons = hosts.iter().map(|(host, why)| format!("; {host} {why}"));
    reasons.collect()
}

/// The usage of the fullest pool that `records` need on `host`, if it can take all replicas that it lacks.
pub(crate) fn usage(
    records: &[&Record],
    host: &str,
    hosts: &Inspections,
    policy: &Policy,
) -> Result<u32, Unfit> {
    let (mut fullest, mut needed) = (0, BTreeMap::<_, u64>::new());
    for Record {
        identity, state, ..
    } in records
    {
        let group = hosts.get(host).and_then(|host| host.group(identity));
        let usage = group.and_then(|group| group.pool_usage(&identity.pool));
        fullest = fullest.max(usage.unwrap_or(0));
        if state.part(host).is_some() {
            continue;
        }
        let diskless = policy.diskless.get(identity.name.as_str());
        if diskless.is_some_and(|hosts| hosts.contains(host)) {
            return Err(Unfit::Diskless);
        }
        let group = group.ok_or(Unfit::NoPool)?;
        let pool = group.get(&identity.pool).ok_or(Unfit::NoPool)?;
        if group.get(identity.name.as_str()) != group.replica(identity) {
            return Err(Unfit::NameTaken);
        }
        let sources = state.lease.current.iter().filter_map(|source| {
            let volume = hosts.get(source)?.group(identity)?.replica(identity)?;
            Some(volume.allocated())
        });
        let total = needed.entry((&identity.group, &identity.pool)).or_default();
        *total = total.saturating_add(sources.max().unwrap_or(state.size));
        if identity.backing_size(state.size) > pool.bytes
            || !group.has_space(&identity.pool, *total)
        {
            return Err(Unfit::NoSpace);
        }
    }
    Ok(fullest)
}

/// Plans to move the replica on `from` to `to`, or to the best host. `hosts` must be newer than `record`.
///
/// # Errors
/// An acknowledged write could be lost, or no host can take the replica.
pub fn plan(
    record: &Record,
    from: &str,
    to: Option<&str>,
    hosts: &Inspections,
    policy: &Policy,
) -> Result<Move, Refusal> {
    let state = &record.state;
    let survivor = replicas::survivor(record, from, state.lease.epoch)?;
    let unavailable = |host: &str| Refusal::Unavailable(host.to_owned());
    let source = hosts.get(survivor).ok_or_else(|| unavailable(survivor))?;
    replicas::survivor(record, from, source.epoch)?;
    // A secondary that shuts down in order outdates itself before the record says so.
    let replica = source.replica(record, survivor);
    let replica = replica.filter(|replica| replica.is_promotable());
    let replica = replica.ok_or_else(|| replicas::Error::StaleSurvivor(survivor.to_owned()))?;
    // Without a connection, a holder cannot write unless it fences first, and that changes the record.
    let is_running = replica.connected || hosts.contains_key(from);
    if state.lease.holder.as_deref() == Some(from) && is_running {
        return Err(Refusal::InUse(from.to_owned()));
    }
    let usage = |host| usage(&[record], host, hosts, policy);
    let to = match to {
        Some(to) if state.part(to).is_some() => to,
        Some(to) if !hosts.contains_key(to) => return Err(unavailable(to)),
        Some(to) => usage(to)
            .map(|_| to)
            .map_err(|why| Refusal::Unfit(to.to_owned(), why))?,
        None => {
            let zone = policy.zones.get(survivor);
            let (mut fit, mut unfit) = (Vec::new(), Vec::new());
            let is_candidate =
                |host: &&String| state.part(host).is_none() && hosts[*host].epoch == source.epoch;
            for host in hosts.keys().filter(is_candidate) {
                let shares_zone = zone.is_some() && policy.zones.get(host) == zone;
                match usage(host) {
                    Ok(usage) => fit.push((shares_zone, usage, host.as_str())),
                    Err(why) => unfit.push((host.clone(), why)),
                }
            }
            fit.into_iter().min().ok_or(Refusal::NoTarget(unfit))?.2
        }
    };
    Ok(Move {
        state: replicas::replace(record, from, to, source.epoch)?,
        from: from.to_owned(),
        to: to.to_owned(),
        survivor: survivor.to_owned(),
    })
}

/// The swarm as its leader sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outage {
    /// The hosts that are down, and for how long.
    pub missing: BTreeMap<String, Duration>,
    /// Whether a rollout is running or a node is drained.
    pub is_maintenance: bool,
}

impl Outage {
    /// Whether nothing is replaced now. Several missing hosts suggest a fault that will pass.
    pub fn suspends_replacement(&self) -> bool {
        self.is_maintenance || self.missing.len() > 1
    }

    /// The host whose replicas are due for replacement.
    pub fn overdue(&self, policy: &Policy) -> Option<&str> {
        let delay = Duration::from_secs(policy.replace_after?);
        let (host, gone_for) = self.missing.first_key_value()?;
        (!self.suspends_replacement() && *gone_for >= delay).then_some(host)
    }
}

/// [`moves::replacement`] for volumes that are each a set of their own.
pub fn replacement<'a>(
    records: impl Iterator<Item = &'a Record> + Clone,
    lost: &str,
    hosts: &Inspections,
    policy: &Policy,
) -> Option<(&'a Record, Move)> {
    let named = records
        .clone()
        .map(|r| (r.identity.name.to_string(), r.clone()));
    let cluster = Cluster {
        records: named.collect(),
        policy: policy.clone(),
        epoch: hosts.values().map(|host| host.epoch).max().unwrap_or(0),
        ..Cluster::default()
    };
    let (name, planned) = moves::replacement(&cluster, lost, hosts)?.pop_first()?;
    let record = records
        .into_iter()
        .find(|r| r.identity.name.as_str() == name)?;
    Some((record, planned))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspection::{Inspection, Replica};
    use crate::sample;
    use crate::seen::DiskState;
    use crate::storage::{Group, LogicalVolume};

    /// A host with a 10 GiB pool and half-full, disconnected replicas of `records`.
    fn host(pool_used: u32, records: &[Record]) -> Inspection {
        let volume = |name: &str, bytes, tags, used| LogicalVolume {
            name: name.into(),
            bytes,
            tags,
            used: Some(used),
            ..LogicalVolume::default()
        };
        let mut inspection = Inspection::default();
        let mut group = vec![volume("drbdpool", 10 << 30, vec![], pool_used)];
        for Record { identity, .. } in records {
            let name = identity.name.as_str();
            group.push(volume(name, 1 << 30, vec![identity.tag()], 5000));
            let replica = Replica {
                disk: DiskState::UpToDate,
                primary: false,
                connected: false,
            };
            inspection.replicas.insert(name.into(), replica);
        }
        inspection.groups.insert("drbdvg".into(), Group(group));
        inspection
    }

    #[test]
    fn the_target_is_in_another_zone_and_has_space() {
        let records = [sample::pair("db", 2)];
        let hosts = Inspections::from([
            ("p-hive1".to_owned(), host(0, &records)),
            ("p-hive2".to_owned(), host(3000, &[])),
            ("p-hive3".to_owned(), host(1000, &[])),
            ("p-hive4".to_owned(), host(8600, &[])),
        ]);
        let target = |to, policy: &Policy| {
            let planned = plan(&records[0], "p-hive0", to, &hosts, policy);
            planned.map_or_else(|why| why.to_string(), |planned| planned.to)
        };
        let mut policy = Policy::default();
        assert_eq!(target(None, &policy), "p-hive3");
        policy.zones = [1, 3].map(|n| (format!("p-hive{n}"), "a".into())).into();
        assert_eq!(target(None, &policy), "p-hive2");
        assert_eq!(target(Some("p-hive3"), &policy), "p-hive3");
        assert!(target(Some("p-hive4"), &policy).contains("too little free space"));
        assert!(target(Some("p-hive9"), &policy).contains("unreachable"));
        let excluded = ["p-hive2".to_owned(), "p-hive3".to_owned()];
        policy.diskless.insert("db".into(), excluded.into());
        assert!(target(None, &policy).contains("p-hive3 is listed in `diskless`; p-hive4 has"));
    }

    #[test]
    fn replacement_waits_for_the_delay_a_single_loss_and_the_end_of_maintenance() {
        let mut policy = Policy::default();
        let mut outage = Outage::default();
        assert_eq!(outage.overdue(&policy), None);
        outage.missing.insert("a".into(), Duration::from_secs(1799));
        assert_eq!(outage.overdue(&policy), None);
        outage.missing.insert("a".into(), Duration::from_secs(1800));
        assert_eq!(outage.overdue(&policy), Some("a"));
        let mut other = outage.clone();
        other.is_maintenance = true;
        assert_eq!(other.overdue(&policy), None);
        other = outage.clone();
        other.missing.insert("b".into(), Duration::ZERO);
        assert_eq!(other.overdue(&policy), None);
        policy.replace_after = None;
        assert_eq!(outage.overdue(&policy), None);
    }

    #[test]
    fn a_replica_whose_disk_stays_failed_is_replaced_and_blocks_no_other() {
        let mut records = [sample::pair("a", 1), sample::pair("b", 2)];
        records[0].state = replicas::replace(&records[0], "p-hive0", "p-hive2", 0).unwrap();
        let mut hosts = Inspections::from([
            ("p-hive1".to_owned(), host(0, &records)),
            ("p-hive2".to_owned(), host(0, &[])),
            ("p-hive3".to_owned(), host(0, &[])),
        ]);
        let cluster = Cluster {
            records: (records
                .iter()
                .map(|r| (r.identity.name.to_string(), r.clone())))
            .collect(),
            ..Cluster::default()
        };
        assert_eq!(moves::failed_replica(&records[0], &hosts), Some("p-hive2"));
        assert_eq!(moves::failed_replica(&records[1], &hosts), None);
        assert_eq!(moves::replacement(&cluster, "p-hive0", &hosts), None);
        let failed = BTreeSet::from(["a".to_owned()]);
        let batch = moves::lost_host_replacement(&cluster, "p-hive0", &hosts, &failed);
        assert!(batch.unwrap().contains_key("b"));
        let batch = moves::failed_disk_replacement(&cluster, &hosts, &failed).unwrap();
        assert_eq!((&*batch["a"].from, &*batch["a"].to), ("p-hive2", "p-hive3"));
        let source = hosts.get_mut("p-hive1").unwrap();
        source.replicas.get_mut("a").unwrap().connected = true;
        assert_eq!(
            moves::failed_disk_replacement(&cluster, &hosts, &failed),
            None
        );
    }

    #[test]
    fn volumes_are_replaced_one_at_a_time() {
        let mut records = [sample::pair("a", 1), sample::pair("b", 2)];
        let hosts = Inspections::from([
            ("p-hive1".to_owned(), host(0, &records)),
            ("p-hive2".to_owned(), host(0, &[])),
        ]);
        let next = |records: &[Record]| {
            let found = replacement(records.iter(), "p-hive0", &hosts, &Policy::default());
            found.map(|(record, planned)| (record.identity.id, planned.state))
        };
        let (id, state) = next(&records).unwrap();
        assert_eq!(id, 1);
        records[0].state = state;
        assert_eq!(next(&records), None);
        records[0].state.lease.current.insert("p-hive2".into());
        assert_eq!(next(&records).unwrap().0, 2);
    }
}
