//! Whether the swarm and the volumes can spare a host, and whether they have it back.

use std::collections::{BTreeMap, BTreeSet};

use hive_inventory::volumes::{ResourceReport, VolumeReport};
use hive_volumes::freshness::Replicas;

use super::Observation;
use crate::swarm::Swarm;

/// A volume's members, with the report of each that is staying up.
type Members<'a> = BTreeMap<&'a str, Option<&'a VolumeReport>>;

/// The volumes that have `host` as a member, according to any host.
fn volumes<'a>(seen: &'a Observation, host: &str) -> BTreeMap<&'a str, Members<'a>> {
    let mut all: BTreeMap<&str, Members<'_>> = BTreeMap::new();
    for name in seen.hosts.keys() {
        let Some(state) = seen.host(name) else {
            continue;
        };
        let reports = state
            .status
            .iter()
            .flat_map(|status| &status.volumes)
            .flat_map(|report| &report.volumes);
        for (volume, report) in
            reports.filter(|(_, report)| report.part != "none" && !report.removing)
        {
            let members = all.entry(volume).or_default();
            members.insert(name, (!state.is_restarting).then_some(report));
            for peer in report
                .resource
                .iter()
                .flat_map(|resource| resource.peers.keys())
            {
                members.entry(peer).or_default();
            }
        }
    }
    all.retain(|_, members| members.contains_key(host));
    all
}

fn resource<'a>(members: &Members<'a>, host: &str) -> Option<&'a ResourceReport> {
    (*members.get(host)?)?.resource.as_ref()
}

/// A member without a report may have a replica.
fn replicas<'a>(members: &Members<'a>) -> BTreeSet<&'a str> {
    members
        .iter()
        .filter(|(_, report)| report.is_none_or(|report| report.part == "copy"))
        .map(|(host, _)| *host)
        .collect()
}

fn is_sole_replica(members: &Members<'_>, host: &str) -> bool {
    resource(members, host).is_some() && replicas(members) == BTreeSet::from([host])
}

fn judge<'a>(members: &Members<'a>) -> Replicas<'a> {
    (members.iter())
        .filter_map(|(host, report)| Some((*host, (*report)?)))
        .collect()
}

fn can_spare(members: &Members<'_>, host: &str) -> bool {
    let (judged, replicas) = (judge(members), replicas(members));
    let is_up_to_date =
        |host: &str| resource(members, host).is_some() && judged.freshness(host).is_up_to_date();
    let remains = |other: &str| {
        other != host
            && is_up_to_date(other)
            && (!is_up_to_date(host) || judged.are_in_sync(host, other))
    };
    let remaining = replicas.iter().filter(|other| remains(other)).count();
    // Half suffices with the tiebreakers: diskless members, or Raft for DRBD 8.4.
    let mut diskless = members
        .keys()
        .filter(|other| **other != host && !replicas.contains(*other));
    2 * remaining > replicas.len()
        || (2 * remaining == replicas.len()
            && diskless.all(|other| resource(members, other).is_some()))
}

/// The swarm notices a lost node late, so the host must respond as well.
pub(super) fn is_up(seen: &Observation, swarm: &Swarm, host: &str) -> bool {
    seen.host(host).is_some_and(|state| {
        !state.is_restarting
            && state
                .status
                .as_ref()
                .is_some_and(|status| crate::agent::unhealthy(status, state.is_member).is_none())
            && swarm.node(host).map_or(!state.is_member, |node| node.is_up)
    })
}

/// Why the host must not go down now.
pub fn obstacle(seen: &Observation, swarm: &Swarm, host: &str) -> Option<String> {
    obstacle_to(seen, swarm, host, false)
}

/// A host that is restarted to repair it may have no volumes attached, and its restart then costs them nothing.
pub(super) fn obstacle_to(
    seen: &Observation,
    swarm: &Swarm,
    host: &str,
    is_repair: bool,
) -> Option<String> {
    let cannot = |reason: String| Some(format!("{host} cannot be spared: {reason}"));
    let node = swarm.node(host)?;
    if swarm.roles_are_changing() {
        return cannot("managers are being promoted or demoted".into());
    }
    let managers = || swarm.nodes.iter().filter(|node| node.is_manager);
    let remaining = managers()
        .filter(|other| other.host != host && other.is_up && is_up(seen, swarm, &other.host))
        .count();
    let all = managers().count();
    if node.is_manager && all > 1 && 2 * remaining <= all {
        return cannot(format!(
            "{remaining} of {all} managers would remain, which is no quorum"
        ));
    }
    if seen
        .host(host)
        .and_then(|state| state.status.as_ref()?.volumes.as_ref())
        .is_none()
        && !is_repair
    {
        return cannot("it has not reported its volumes".into());
    }
    let (volume, _) = volumes(seen, host)
        .into_iter()
        .filter(|(_, members)| !is_repair || resource(members, host).is_some())
        .find(|(_, members)| !is_sole_replica(members, host) && !can_spare(members, host))?;
    cannot(format!(
        "volume {volume} has too few other up-to-date replicas"
    ))
}

/// The downtime that restarting the host causes even in a healthy stage.
pub fn downtime(seen: &Observation, swarm: &Swarm, host: &str) -> Vec<String> {
    let Some(node) = swarm.node(host) else {
        return Vec::new();
    };
    let mut effects = Vec::new();
    if swarm.alternatives(host).next().is_none() {
        effects.push(format!(
            "no other node can run the services of {host}, so they stop while it restarts"
        ));
    }
    if node.is_manager
        && swarm.nodes.iter().filter(|node| node.is_manager).count() == 1
        && !seen.has_successor(swarm, host)
    {
        effects.push(format!("{host} is the only manager, so scheduling, virtual IPs and volume failover stop while it restarts"));
    }
    let sole = volumes(seen, host)
        .into_iter()
        .filter(|(_, members)| is_sole_replica(members, host));
    effects
        .extend(sole.map(|(volume, _)| format!("{host} has the only replica of volume {volume}")));
    effects
}

/// What a restarted host still lacks.
pub(super) fn recovering(seen: &Observation, swarm: &Swarm, host: &str) -> Option<String> {
    if !is_up(seen, swarm, host) {
        return Some(format!("{host} has not rejoined yet"));
    }
    volumes(seen, host)
        .into_iter()
        .find_map(|(volume, members)| {
            let replicas = replicas(&members);
            let mut others = replicas
                .iter()
                .filter(|other| **other != host && resource(&members, other).is_some());
            let judged = judge(&members);
            let is_back = resource(&members, host).is_some()
                && match replicas.contains(host) {
                    true => {
                        judged.freshness(host).is_up_to_date()
                            && others.all(|other| judged.are_in_sync(host, other))
                    }
                    false => others.all(|other| judged.reaches(host, other)),
                };
            (!is_back).then(|| format!("volume {volume} is reconnecting or resyncing on {host}"))
        })
}
