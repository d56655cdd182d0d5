//! `StandAlone` and one-sided connections, and split brains.

use super::Case;
use super::findings::{Finding, Situation, Step};
use crate::status::is_up;

/// `StandAlone` connections, which follow a split brain or `drbdadm disconnect`.
pub(super) fn stand_alone(case: &Case<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (host, resource) in case.resources() {
        for (peer, seen) in &resource.peers {
            if seen.connection != "StandAlone" || case.is_held_back(host) || case.is_held_back(peer)
            {
                continue;
            }
            let other = case.resource(peer).and_then(|r| r.peers.get(host));
            let both = other.is_some_and(|other| other.connection == "StandAlone");
            match both {
                // Once for the two.
                true if host < peer.as_str() => findings.push(split_brain(case, host, peer)),
                true => {}
                false => {
                    let what = format!("{host} gave up connecting to {peer}");
                    let finding = Finding::of(Situation::StandAlone, case.name, &[host], what);
                    let finding = finding.advice(
                        "DRBD compares the replicas' generations when connecting, and refuses again if they have \
                         diverged",
                    );
                    let connect = Step::on(host, &["drbdadm", "connect", &link(case, host, peer)]);
                    findings.push(reconnecting(case, finding, vec![connect]));
                }
            }
        }
    }
    findings
}

/// Adds steps that connect two replicas. They are safe only with DRBD 9; see [`Case::is_pair`].
fn reconnecting(case: &Case<'_>, finding: Finding, steps: Vec<Step>) -> Finding {
    let finding = finding.steps(steps);
    match case.is_pair() {
        true => finding.advice(
            "hived reconnects by itself when that is safe. Connect by hand only if this lasts for minutes, and \
             `hive status` shows no failed disk on either host",
        ),
        false => finding.safe(),
    }
}

/// Both ends are `StandAlone`.
fn split_brain(case: &Case<'_>, host: &str, peer: &str) -> Finding {
    let what = format!(
        "{host} and {peer} gave up connecting: each has writes that the other lacks (split brain)"
    );
    let finding = Finding::of(Situation::SplitBrain, case.name, &[host, peer], what);
    let Some(keeps) = keeper(case, host, peer) else {
        let mut both = discard(case, host, peer);
        both.extend(discard(case, peer, host));
        return finding.steps(both).advice(format!(
            "you must choose whose writes to keep. The first two commands keep those of {host}, \
             the last two those of {peer}. Run one pair only; writes that exist only on the \
             other side are lost"
        ));
    };
    let loses = if keeps == host { peer } else { host };
    finding.steps(discard(case, keeps, loses)).advice(format!(
        "{keeps} is authoritative; this discards writes that exist only on {loses}"
    ))
}

fn discard(case: &Case<'_>, keeps: &str, loses: &str) -> Vec<Step> {
    let (lost, kept) = (link(case, loses, keeps), link(case, keeps, loses));
    vec![
        Step::on(
            loses,
            &["drbdadm", "--", "--discard-my-data", "connect", &lost],
        ),
        Step::on(keeps, &["drbdadm", "connect", &kept]),
    ]
}

/// The name of a host's connection to a peer for `drbdadm`. With several peers the resource's name means all of them:
/// connecting would fail for those that are up, and disconnecting would cost the host its quorum.
pub(super) fn link(case: &Case<'_>, host: &str, peer: &str) -> String {
    match case.resource(host) {
        Some(resource) if resource.peers.len() > 1 => format!("{}:{peer}", case.name),
        _ => case.name.to_owned(),
    }
}

/// The host whose writes are kept: by the swarm's record, or else the primary, or else the one with quorum.
fn keeper<'h>(case: &Case<'_>, host: &'h str, peer: &'h str) -> Option<&'h str> {
    let one_of = |is: &dyn Fn(&str) -> bool| match (is(host), is(peer)) {
        (true, false) => Some(host),
        (false, true) => Some(peer),
        _ => None,
    };
    let current = case.record.map(|record| &record.state.lease.current);
    let by_record = current.and_then(|current| one_of(&|host| current.contains(host)));
    let is_used = |host: &str| case.resource(host).is_some_and(|r| r.primary);
    let with_majority = |host: &str| case.resource(host).is_some_and(|r| r.quorum);
    by_record
        .or_else(|| one_of(&is_used))
        .or_else(|| one_of(&with_majority))
}

/// Connections that only one end reports.
pub(super) fn half_connected(case: &Case<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (host, resource) in case.resources() {
        for (peer, seen) in resource.peers.iter().filter(|(_, p)| is_up(&p.connection)) {
            let other = case.resource(peer).map(|r| r.peers.get(host));
            // StandAlone on the other side is a finding of its own.
            let lost = matches!(other, Some(Some(other)) if other.connection == "Trying");
            if !lost || case.is_held_back(host) || case.is_held_back(peer) {
                continue;
            }
            let what = format!(
                "{host} reports a connection to {peer} ({}), but {peer} does not see {host}",
                seen.connection
            );
            let hosts = [host, peer.as_str()];
            let finding = Finding::of(Situation::HalfConnected, case.name, &hosts, what);
            let step = |verb| Step::on(host, &["drbdadm", verb, &link(case, host, peer)]);
            let steps = vec![step("disconnect"), step("connect")];
            findings.push(reconnecting(case, finding, steps));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::super::examine;
    use super::*;
    use crate::Reports;
    use crate::status::tests::pair;

    /// The pair, with what each sees of the other.
    fn seeing(first: &str, second: &str) -> Reports {
        let mut reports = pair();
        for (host, peer, word) in [("h0", "h1", first), ("h1", "h0", second)] {
            let report = reports.get_mut(host).unwrap().as_mut().unwrap();
            let volume = report.volumes.get_mut("data").unwrap();
            let peers = &mut volume.resource.as_mut().unwrap().peers;
            peers.get_mut(peer).unwrap().connection = word.into();
        }
        reports
    }

    fn commands(finding: &Finding) -> Vec<String> {
        finding.steps.iter().map(Step::command).collect()
    }

    #[test]
    fn a_half_connection_is_made_anew_on_the_side_that_looks_healthy() {
        let found = examine(&seeing("Connected", "Trying"), None);
        assert_eq!(found[0].situation, Situation::HalfConnected);
        assert!(found[0].safe);
        assert_eq!(
            commands(&found[0]),
            [
                "hive ssh -t h0 -- sudo drbdadm disconnect data",
                "hive ssh -t h0 -- sudo drbdadm connect data"
            ]
        );
        assert_eq!(examine(&seeing("Connected", "Connected"), None), []);
    }

    #[test]
    fn a_side_that_gave_up_alone_is_connected_again() {
        let found = examine(&seeing("Trying", "StandAlone"), None);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].situation, Situation::StandAlone);
        assert!(found[0].safe);
        assert_eq!(
            commands(&found[0]),
            ["hive ssh -t h1 -- sudo drbdadm connect data"]
        );
    }

    #[test]
    fn in_a_mesh_the_other_connections_are_left_alone() {
        let mut reports = seeing("Connected", "Trying");
        let report = reports.get_mut("h0").unwrap().as_mut().unwrap();
        let volume = report.volumes.get_mut("data").unwrap();
        let peers = &mut volume.resource.as_mut().unwrap().peers;
        let healthy = peers["h1"].clone();
        peers.insert("h2".into(), healthy);
        let found = examine(&reports, None);
        let half = found
            .iter()
            .find(|f| f.situation == Situation::HalfConnected);
        assert_eq!(
            commands(half.unwrap()),
            [
                "hive ssh -t h0 -- sudo drbdadm disconnect data:h1",
                "hive ssh -t h0 -- sudo drbdadm connect data:h1"
            ]
        );
    }

    #[test]
    fn a_split_brain_is_for_a_person_and_keeps_the_side_in_use() {
        let mut reports = seeing("StandAlone", "StandAlone");
        let found = examine(&reports, None);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].situation, Situation::SplitBrain);
        assert!(!found[0].safe);
        assert_eq!(
            commands(&found[0]),
            [
                "hive ssh -t h1 -- sudo drbdadm -- --discard-my-data connect data",
                "hive ssh -t h0 -- sudo drbdadm connect data"
            ]
        );
        // Nowhere in use: nobody can tell.
        let first = reports.get_mut("h0").unwrap().as_mut().unwrap();
        let volume = first.volumes.get_mut("data").unwrap();
        volume.resource.as_mut().unwrap().primary = false;
        let found = examine(&reports, None);
        assert_eq!(found[0].steps.len(), 4);
        assert!(found[0].advice.as_ref().unwrap().contains("one pair only"));
    }
}
