//! Replicas whose host is unreachable, and former replicas.

use hive_volumes::Module;
use hive_volumes::seen::DiskState;
use hive_volumes::sets::moves::{self, Refusal};
use hive_volumes::storage::Kind;

use super::Case;
use super::findings::{Finding, Situation, Step};
use crate::snapshots;
use crate::status::{replicas, seen_disk};

/// A usable volume with a replica that neither reports nor is connected to a peer.
pub(super) fn unreachable(case: &Case<'_>) -> Option<Finding> {
    let mut hosts = match case.record {
        Some(_) => case.copies(),
        None => replicas(&case.reports).into_iter().collect(),
    };
    let total = hosts.len();
    let current = hosts
        .iter()
        .filter(|host| {
            seen_disk(host, &case.reports).and_then(DiskState::named) == Some(DiskState::UpToDate)
        })
        .count();
    let pair = case
        .record
        .filter(|record| record.identity.module == Module::Drbd84);
    // A replica that came up alone is only `Consistent`.
    let is_usable = pair.is_some_and(|record| case.observation.usable_on(record).is_some());
    let current = current.max(is_usable.into());
    hosts.retain(|host| {
        !case.reports.contains_key(host) && seen_disk(host, &case.reports).is_none()
    });
    if hosts.is_empty() || current == 0 {
        return None;
    }
    let names = hosts.join(", ");
    let what =
        format!("degraded: {current} of {total} replicas are up to date; unreachable: {names}");
    let finding = Finding::of(Situation::Degraded, case.name, &hosts, what);
    let first = format!("start or reinstall {names}, and it resyncs automatically");
    if pair.is_none() {
        let lost = hosts.join(",");
        return Some(finding.advice(format!(
            "{first}. `hive build-volumes --lost {lost}` gives it up"
        )));
    }
    let cluster = case.observation.cluster();
    let set = cluster.set_of(case.name);
    let (inspections, policy) = (&case.observation.inspections, &case.observation.policy);
    Some(
        match moves::evacuate(&cluster, &set, hosts[0], None, inspections)
            .map(|mut batch| batch.remove(case.name))
        {
            Ok(None) => finding.advice(first),
            Ok(Some(planned)) => {
                let delay = policy.replace_after.map(|seconds| {
                format!(
                    ", which hive does after {} min unless another host is down, a node is drained or a rollout is running",
                    seconds.div_ceil(60)
                )
            });
                let words = ["hive", "volumes", "move", case.name, "--from", hosts[0]];
                finding.steps(vec![Step::here(&words)]).advice(format!(
                    "{first}. Or move the replica to {}{}",
                    planned.to,
                    delay.unwrap_or_default()
                ))
            }
            Err(Refusal::Volume(name, refusal)) if name == case.name => {
                finding.advice(format!("{first}. The replica cannot move: {refusal}"))
            }
            Err(refusal) => finding.advice(format!("{first}. Its set cannot move: {refusal}")),
        },
    )
}

/// The former replicas of a usable volume.
pub(super) fn former_replicas(case: &Case<'_>) -> Vec<Finding> {
    let mut entries = snapshots::list(case.observation, Some(case.name));
    entries.retain(|entry| entry.kind == Kind::Former);
    let finding = |entry: snapshots::Entry| {
        let (host, name) = (entry.host.as_str(), entry.name.to_string());
        let what = format!("{host} keeps a former replica as snapshot {name}");
        let words = [
            "hive", "volumes", "snapshot", "delete", case.name, &name, "--on", host,
        ];
        Finding::of(Situation::FormerReplica, case.name, &[host], what)
            .steps(vec![Step::here(&words)])
            .advice("it takes pool space, and may have writes that the volume lacks; delete it when you do not need them")
    };
    entries.into_iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::super::examine;
    use super::*;
    use crate::status::tests::{pair, resource};
    use crate::status::{text, volumes};

    #[test]
    fn a_volume_is_degraded_while_one_of_its_two_hosts_is_off() {
        let mut reports = pair();
        reports.insert("h1".into(), Err("timed out".into()));
        // Only ssh fails: DRBD is still connected.
        assert_eq!(examine(&reports, None), []);
        let first = reports.get_mut("h0").unwrap().as_mut().unwrap();
        first.volumes.get_mut("data").unwrap().resource =
            Some(resource("UpToDate", "h1", "Trying", "Outdated"));
        let status = text(&volumes(&reports, None));
        assert!(
            status.contains("1 of 2") && status.contains("data is degraded"),
            "{status}"
        );
        let findings = examine(&reports, None);
        assert_eq!(findings.len(), 1);
        assert_eq!(
            (findings[0].situation, &findings[0].hosts[0][..]),
            (Situation::Degraded, "h1")
        );
    }
}
