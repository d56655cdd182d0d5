//! Replicas whose host is unreachable.

use super::Case;
use super::findings::{Finding, Situation, Step};
use crate::site_status::volumes::{replicas, seen_disk};

/// A usable volume with a replica that neither reports nor is connected to a peer.
pub(super) fn unreachable(case: &Case<'_>) -> Option<Finding> {
    let mut hosts = match case.record {
        Some(_) => case.copies(),
        None => replicas(&case.told).into_iter().collect(),
    };
    let total = hosts.len();
    let current = hosts
        .iter()
        .filter(|host| seen_disk(host, &case.told) == Some("UpToDate"))
        .count();
    hosts.retain(|host| !case.told.contains_key(host) && seen_disk(host, &case.told).is_none());
    if hosts.is_empty() || current == 0 {
        return None;
    }
    let names = hosts.join(", ");
    let what =
        format!("degraded: {current} of {total} replicas are up to date; unreachable: {names}");
    Some(Finding::of(Situation::Degraded, case.name, &hosts, what).steps(vec![Step::here(&["hive", "status"])]).advice(format!(
        "start or reinstall {names}; replicas resync automatically. To give a host up, remove it from the inventory and run `hive build-volumes --lost HOST`"
    )))
}

#[cfg(test)]
mod tests {
    use super::super::examine;
    use super::*;
    use crate::site_status::volumes::tests::{pair, resource};
    use crate::site_status::volumes::{text, volumes};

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
