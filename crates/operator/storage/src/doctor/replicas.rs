//! Replicas that are all outdated, have failed, or are not up.

use std::collections::BTreeSet;

use hive_inventory::volumes::Cause;
use hive_volumes::{Module, relocation};

use super::Case;
use super::findings::{Finding, Situation, Step};

/// No replica is up to date. That happens when hosts go down one after the other, and the last one does not return or
/// does not know that it was the last.
pub(super) fn all_outdated(case: &Case<'_>) -> Option<Finding> {
    let copies = case.copies();
    let old = |host: &&str| {
        let resource = case.resource(host);
        resource.is_some_and(|r| matches!(r.disk.as_str(), "Outdated" | "Consistent"))
    };
    // The lease decides for a pair whose record can be read.
    let has_lease = case
        .record
        .is_some_and(|r| r.identity.module == Module::Drbd84);
    if has_lease || case.is_used() || copies.is_empty() || !copies.iter().any(old) {
        return None;
    }
    let (reporting, unreachable): (Vec<&str>, Vec<&str>) = copies
        .iter()
        .copied()
        .partition(|host| case.reports.contains_key(host));
    if !reporting.iter().all(old) {
        return None;
    }
    let what = format!("no replica is up to date: {}", reporting.join(" and "));
    let finding = Finding::of(Situation::AllOutdated, case.name, &reporting, what);
    let Some(record) = case.record else {
        return Some(finding.advice(
            "its record in the swarm cannot be read, and an unreachable host may have newer \
             writes: do nothing yet, and run this again when the swarm responds",
        ));
    };
    let current = &record.state.lease.current;
    let is_current = |host: &str| current.contains(host);
    // The record may lag. An `Outdated` replica went down before its peer, which may have continued to write.
    let behind = |host: &str| {
        let resource = case.resource(host);
        resource.is_some_and(|r| r.disk == "Outdated")
            && unreachable.iter().any(|host| is_current(host))
    };
    let by_record = reporting
        .iter()
        .find(|host| is_current(host) && !behind(host));
    // The record names hosts that have every acknowledged write; one of them must be heard first.
    let awaited = !current.is_empty() && by_record.is_none();
    let first = *by_record.or(reporting.first())?;
    if awaited || (!unreachable.is_empty() && by_record.is_none()) {
        let current = current.iter().map(String::as_str);
        let missing = current.chain(unreachable.iter().copied());
        let missing = missing.filter(|host| !reporting.contains(host));
        let missing: BTreeSet<&str> = missing.collect();
        let missing: Vec<&str> = missing.into_iter().collect();
        return Some(finding.advice(format!(
            "{} may have newer writes: bring it back first. Only if its disk is permanently \
             lost, run `hive build-volumes --lost {}`, then run this command again",
            missing.join(" or "),
            missing.join(",")
        )));
    }
    let mut steps = vec![Step::on(
        first,
        &["drbdadm", "primary", "--force", case.name],
    )];
    for other in reporting.iter().filter(|other| **other != first) {
        steps.push(Step::on(other, &["drbdadm", "disconnect", case.name]));
        steps.push(Step::on(other, &["drbdadm", "connect", case.name]));
    }
    steps.push(Step::on(first, &["drbdadm", "secondary", case.name]));
    let why = match by_record {
        Some(_) => "which has every acknowledged write according to the swarm's record",
        None => "as the first listed; if you know which host used the volume last, choose that one",
    };
    Some(finding.steps(steps).advice(format!(
        "stop its service first (`hive deploy-services -D -l SERVICE`). This promotes the replica on {first}, {why}"
    )))
}

/// Replicas whose disk has failed or is not attached.
pub(super) fn failed(case: &Case<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for host in case.copies() {
        let Some(volume) = case.reports.get(host).filter(|volume| !volume.removing) else {
            continue;
        };
        let what = match &volume.resource {
            Some(resource) if matches!(resource.disk.as_str(), "Failed" | "Diskless") => {
                format!(
                    "the replica on {host} is {}: its disk failed or was detached",
                    resource.disk
                )
            }
            Some(_) if case.cause(host) == Some(Cause::DiskFailed) => {
                format!("the replica on {host} stays disconnected, because its disk failed")
            }
            // A replica that is being created is not up either, but has no error.
            None if volume.trouble.is_some() => format!("it is not up on {host}"),
            _ => continue,
        };
        let said = volume
            .trouble
            .as_ref()
            .map(|t| format!("hived reports: {t}. "));
        let (hosts, policy) = (&case.observation.inspections, &case.observation.policy);
        let planned =
            (case.record).and_then(|r| relocation::plan(r, host, None, hosts, policy).ok());
        let alternative = planned.map(|planned| {
            let (name, to) = (case.name, planned.to);
            format!(". Or move the replica to {to} with `hive volumes move {name} --from {host}`")
        });
        let finding = Finding::of(Situation::FailedCopy, case.name, &[host], what).advice(format!(
            "{}`hive ssh -t {host} -- sudo dmesg` shows disk errors; replace a failed disk with an empty one while \
             the host is off, and it resyncs from its peers{}",
            said.unwrap_or_default(),
            alternative.unwrap_or_default()
        ));
        let adjust = Step::on(host, &["drbdadm", "adjust", case.name]);
        findings.push(match case.is_pair() {
            // `hived` attaches the disk as soon as it works. `drbdadm adjust` would connect it too.
            true => finding,
            false => finding.steps(vec![adjust]).safe(),
        });
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::super::examine;
    use super::super::out_of_sync::tests::records;
    use super::*;
    use crate::Reports;
    use crate::status::tests::pair;
    use hive_inventory::volumes::VolumeReport;

    fn edited(edit: impl Fn(&str, &mut VolumeReport)) -> Reports {
        let mut reports = pair();
        for (host, report) in &mut reports {
            let volume = report.as_mut().unwrap().volumes.get_mut("data").unwrap();
            edit(host, volume);
        }
        reports
    }

    #[test]
    fn copies_that_are_all_old_are_for_a_person() {
        let reports = edited(|_, volume| {
            let resource = volume.resource.as_mut().unwrap();
            resource.primary = false;
            resource.disk = "Outdated".into();
        });
        let blind = examine(&reports, None);
        assert_eq!(blind[0].situation, Situation::AllOutdated);
        assert_eq!(blind[0].steps, [], "somebody else may have newer writes");
        let found = examine(&reports, Some(&records("drbd9")));
        assert_eq!(found[0].situation, Situation::AllOutdated);
        assert!(!found[0].safe);
        let commands: Vec<String> = found[0].steps.iter().map(Step::command).collect();
        assert_eq!(
            commands,
            [
                "hive ssh -t h0 -- sudo drbdadm primary --force data",
                "hive ssh -t h1 -- sudo drbdadm disconnect data",
                "hive ssh -t h1 -- sudo drbdadm connect data",
                "hive ssh -t h0 -- sudo drbdadm secondary data"
            ]
        );
        // One good copy: the others are filled from it.
        let one = edited(|host, volume| {
            let resource = volume.resource.as_mut().unwrap();
            if host == "h1" {
                resource.disk = "Outdated".into();
            }
        });
        assert_eq!(examine(&one, None), []);
    }

    #[test]
    fn a_failed_copy_is_attached_again() {
        let reports = edited(|host, volume| {
            if host == "h1" {
                volume.resource.as_mut().unwrap().disk = "Diskless".into();
            }
        });
        let found = examine(&reports, None);
        assert_eq!(found[0].situation, Situation::FailedCopy);
        assert!(found[0].safe);
        assert_eq!(
            found[0].steps[0].command(),
            "hive ssh -t h1 -- sudo drbdadm adjust data"
        );
    }

    #[test]
    fn one_that_is_not_up_and_in_trouble_is_told_once() {
        let reports = edited(|host, volume| {
            if host == "h1" {
                volume.resource = None;
                volume.trouble = Some("no such module".into());
            }
        });
        let found = examine(&reports, None);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].situation, Situation::FailedCopy);
        assert!(found[0].advice.as_ref().unwrap().contains("no such module"));
    }
}
