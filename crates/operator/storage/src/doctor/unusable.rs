//! Volumes that no host can mount, and replicas that the swarm does not know.

use hive_volumes::{Birth, Module, Record, replicas};

use super::Case;
use super::findings::{Finding, Situation, Step};
use crate::{Observation, accept, adopt};

/// Without quorum no volume can start, fail over or go on without its peer.
pub(super) fn no_quorum(observation: &Observation) -> Option<Finding> {
    let stranded = &observation.stranded_managers;
    if observation.records.is_some() || !observation.managers.is_empty() {
        return None;
    }
    let reports = observation.reports.keys();
    let absent: Vec<&str> = reports
        .filter(|h| !observation.responds(h))
        .map(String::as_str)
        .collect();
    let mut workers = observation
        .reports
        .keys()
        .filter(|h| observation.responds(h));
    let host = stranded
        .first()
        .or(workers.next().filter(|_| !absent.is_empty()))?;
    let first = match absent.is_empty() {
        true => "check the network with `hive doctor network`. Only if the managers cannot be reconnected".to_owned(),
        false => format!("start {}. Only if they are lost for good", absent.join(" or ")),
    };
    let outcome = match stranded.is_empty() {
        true => "start an empty swarm, which keeps the data on the disks,",
        false => "recover the swarm",
    };
    let what = "the swarm has lost quorum, so no mirrored volume can be mounted or fail over";
    let mut finding = Finding::of(Situation::NoQuorum, "", &[host], what.into());
    finding.volume = None;
    let recover = Step::here(&["hive", "recover", host]);
    Some(
        finding
            .steps(vec![recover])
            .advice(format!("{first}, {outcome} and run this command again")),
    )
}

/// A DRBD 8.4 volume that waits for a host or for the operator.
pub(super) fn pair(case: &Case<'_>) -> Option<Finding> {
    let observation = case.observation;
    let record = case.record.filter(|r| replicas::require_pair(r).is_ok())?;
    let lease = &record.state.lease;
    let is_confirmed = lease.epoch == observation.epoch;
    let is_starting = |host: &String| {
        let report = observation.report(record, host);
        let has_replica = observation
            .group(record, host)
            .map(|g| g.replica(&record.identity));
        report.is_some_and(|report| report.resource.is_none() && report.trouble.is_none())
            && matches!(has_replica, Some(Some(_)))
    };
    if observation.usable_on(record).is_some()
        || observation.is_converging(record)
        || lease.current.iter().any(is_starting)
    {
        return None;
    }
    let hosts = case.copies();
    let absent: Vec<&str> = hosts
        .iter()
        .copied()
        .filter(|h| !observation.responds(h))
        .collect();
    let current: Vec<&str> = lease.current.iter().map(String::as_str).collect();
    let what = if observation.is_forgotten(record) {
        "unusable: its replicas changed after the recovered manager last heard of it".to_owned()
    } else if is_confirmed {
        format!(
            "unusable: no current replica ({}) is available",
            current.join(", ")
        )
    } else {
        "unusable: since the swarm was recovered, its replicas have not agreed which is newer"
            .to_owned()
    };
    let finding = Finding::of(Situation::Unusable, case.name, &hosts, what);
    let first = match absent.is_empty() {
        true => "if a disk or connection has failed, repair it, which loses nothing. Otherwise"
            .to_owned(),
        false => format!(
            "start {}, which loses nothing. If that is impossible,",
            absent.join(" and ")
        ),
    };
    let candidates = accept::candidates(observation, record);
    let Some((best, others)) = candidates.split_first() else {
        return Some(finding.steps(recreate(case, record)).advice(format!(
            "{first} recreate the volume and restore its backup, since no responding host has consistent data{}",
            match replicas::is_single(&record.state) {
                true => "",
                false => ". That needs two hosts with a disk for mirrored volumes",
            }
        )));
    };
    let others = others.iter().map(|other| {
        format!(
            " `{}` takes {} instead.",
            other.command(case.name).join(" "),
            other.description
        )
    });
    let step = Step {
        host: None,
        words: best.command(case.name),
    };
    Some(finding.steps(vec![step]).advice(format!(
        "{first} continue with {}; the command shows what may be lost before it asks.{}",
        best.description,
        others.collect::<String>()
    )))
}

/// A DRBD 9 volume whose responding hosts lack quorum or a replica.
pub(super) fn mesh(case: &Case<'_>) -> Option<Finding> {
    let record = case.record?;
    let state = &record.state;
    let is_ready = state.birth == Birth::Formatted && state.removal.is_none();
    let hosts = state.present().map(|(host, _)| host);
    let absent: Vec<&str> = hosts
        .filter(|host| !case.observation.responds(host))
        .collect();
    let has_data = |disk: &str| matches!(disk, "UpToDate" | "Consistent" | "Outdated");
    let is_usable = case.resources().any(|(_, resource)| {
        let mut peers = resource.peers.values();
        resource.quorum && (resource.is_up_to_date() || peers.any(|p| p.is_up_to_date()))
    });
    if record.identity.module != Module::Drbd9 || !is_ready || absent.is_empty() || is_usable {
        return None;
    }
    let what = format!("unusable without {}", absent.join(", "));
    let finding = Finding::of(Situation::Unusable, case.name, &absent, what);
    let first = format!(
        "start {}, which loses nothing. If that is impossible,",
        absent.join(" and ")
    );
    Some(
        match case
            .resources()
            .any(|(_, resource)| has_data(&resource.disk))
        {
            true => {
                let lost = absent.join(",");
                let step = Step::here(&["hive", "build-volumes", "-l", case.name, "--lost", &lost]);
                let advice = format!(
                    "{first} give up the writes that only they had, and run this command again"
                );
                finding.steps(vec![step]).advice(advice)
            }
            false => (finding.steps(recreate(case, record))).advice(format!(
                "{first} recreate the volume and restore its backup"
            )),
        },
    )
}

fn recreate(case: &Case<'_>, record: &Record) -> Vec<Step> {
    let observation = case.observation;
    let hosts = observation.reports.keys().map(String::as_str);
    let hosts = hosts.chain(
        record
            .state
            .copies()
            .filter(|h| !observation.reports.contains_key(*h)),
    );
    let lost: Vec<&str> = hosts.filter(|host| !observation.responds(host)).collect();
    let lost = lost.join(",");
    let build = |flags: &[&str]| {
        let mut words = [&["hive", "build-volumes"], flags, &["-l", case.name]].concat();
        words.extend(["--lost", &lost].into_iter().filter(|_| !lost.is_empty()));
        Step::here(&words)
    };
    let services = observation.services.get(case.name).into_iter().flatten();
    let remove =
        |service: &String| Step::on(observation.manager(), &["docker", "service", "rm", service]);
    let target = format!("volume:{}", case.name);
    let rest = [
        build(&["-D"]),
        build(&[]),
        Step::here(&["hive", "backup", "restore", "-l", &target]),
        Step::here(&["hive", "deploy-services"]),
    ];
    services.map(remove).chain(rest).collect()
}

/// Replicas of volumes that have no record, or whose name a new and empty volume has taken.
pub(super) fn unknown(observation: &Observation) -> Vec<Finding> {
    let Some(records) = &observation.records else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    for (name, mut found) in adopt::on_disks(&observation.inspections) {
        let record = records.volumes.get(name);
        let birthmark = record.map(|record| record.identity.birthmark.as_str());
        found.retain(|replica| replica.storage.instance() != birthmark);
        let is_in_use = record.is_some_and(|record| record.state.birth != Birth::Unborn);
        let Some(first) = found.first().filter(|_| !is_in_use) else {
            continue;
        };
        let hosts: Vec<&str> = found.iter().map(|replica| replica.host).collect();
        let what = format!(
            "the swarm has no record of the replicas on {}",
            hosts.join(", ")
        );
        let finding = Finding::of(Situation::Unknown, name, &hosts, what);
        let discard = format!(
            "If the data is not needed, run `drbdadm down {name}` and `lvremove {}/{name}` on those hosts",
            first.group
        );
        findings.push(if observation.is_drbd9 {
            finding.advice(format!(
                "copy the data as docs/guide/recover/volumes.md describes. {discard}"
            ))
        } else {
            let remove = record.map(|_| Step::here(&["hive", "build-volumes", "-D", "-l", name]));
            let adopt = Step::here(&["hive", "volumes", "adopt", name]);
            let steps = remove.into_iter().chain([adopt]).collect();
            finding
                .steps(steps)
                .advice(format!("this keeps the data. {discard}"))
        });
    }
    findings
}
