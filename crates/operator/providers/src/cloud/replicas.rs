//! Keeps `build-infra -D -l` from deleting the last current replica of a mirrored volume.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::anyhow;
use hive_inventory::volumes::{VOLUMES_VERSION, VolumesReport};
use hive_seeds::known_swarm;
use hive_volumes::freshness::Replicas;

use super::Cloud;
use super::execute::explain;
use super::resource::{Kind, Property};
use crate::Selection;
use crate::error::{CommandError, Result};

/// The `part` of a host that stores a replica.
const REPLICA: &str = "copy";

impl Cloud<'_> {
    /// Checks that each mirrored volume keeps a current replica without `hosts`.
    ///
    /// # Errors
    /// One does not, or too few hosts respond to show it.
    pub fn check_replicas(&self, hosts: &Selection) -> Result<()> {
        self.check_account()?;
        let observed = self.api.observe().map_err(explain)?;
        let is_node = |name: &str| (self.spec.stage.host(name)).is_none_or(|host| host.is_hive());
        let doomed: Vec<_> = (observed.all(Kind::Instance))
            .filter(|i| hosts.contains(&i.name) && is_node(&i.name))
            .filter(|i| {
                i.get(Property::Disks)
                    .is_none_or(|disks| disks.contains('+'))
            })
            .map(|instance| instance.name.as_str())
            .collect();
        if doomed.is_empty() {
            return Ok(());
        }
        let statuses = self.statuses(&self.running(&observed, &Selection::default()))?;
        let reports: BTreeMap<_, _> = (statuses.into_iter())
            .filter_map(|(host, status)| Some((host, status.volumes?)))
            .filter(|(_, report)| report.version == VOLUMES_VERSION)
            .collect();
        let (names, endangered) = (doomed.join(", "), endangered(&doomed, &reports));
        let error = if !endangered.is_empty() {
            anyhow!(
                "{names} may have the last current replica of: {}",
                endangered.join(", ")
            )
        } else if reports.is_empty() && known_swarm::load(self.local.context)?.is_some() {
            anyhow!(
                "no host reports its volumes, so {names} may have the last current replica of one"
            )
        } else {
            return Ok(());
        };
        Err(CommandError::from(error).hint(
            "start the other hosts and wait until `hive volumes` shows their replicas up to date; to lose the data instead, add `--discard-replicas`",
        ))
    }
}

/// The volumes that are not known to be safe without the `doomed` hosts.
fn endangered(doomed: &[&str], reports: &BTreeMap<String, VolumesReport>) -> Vec<String> {
    let is_safe = |name: &String| {
        let volume = |host: &str| reports.get(host)?.volumes.get(name);
        let has_none = |host: &&str| {
            reports.contains_key(*host) && volume(host).is_none_or(|volume| volume.part != REPLICA)
        };
        let replicas: Replicas<'_> = (reports.keys())
            .filter_map(|host| Some((host.as_str(), volume(host)?)))
            .collect();
        let mut others = reports
            .keys()
            .filter(|host| !doomed.contains(&host.as_str()));
        doomed.iter().all(has_none) || others.any(|other| replicas.is_current(other))
    };
    let names = BTreeSet::from_iter(reports.values().flat_map(|report| report.volumes.keys()));
    names
        .into_iter()
        .filter(|name| !is_safe(name))
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// `OWN_DISK PEER_DISK`, with a `*` in front for the primary. Empty if the host does not respond.
    fn is_endangered(doomed: &str, other: &str) -> bool {
        let report = |text: &str, peer: &str| {
            let (own, peers) = text.trim_start_matches('*').split_once(' ')?;
            let connection = if peers == "DUnknown" {
                "Trying"
            } else {
                "Connected"
            };
            let volume = json!({
                "turn": 1, "birthmark": "", "size": 1, "minor": 1, "file_system": "xfs", "settled": true,
                "part": if own == "Diskless" { "none" } else { REPLICA },
                "resource": {
                    "primary": text.starts_with('*'), "disk": own, "suspended": false, "quorum": true,
                    "peers": {peer: {"connection": connection, "primary": false, "disk": peers, "out_of_sync": 0}},
                },
            });
            Some(serde_json::from_value(json!({"version": 1, "volumes": {"db": volume}})).unwrap())
        };
        let reports = [("a", report(doomed, "b")), ("b", report(other, "a"))].into_iter();
        let reports = reports.filter_map(|(host, report)| Some((host.to_owned(), report?)));
        !endangered(&["a"], &reports.collect()).is_empty()
    }

    #[test]
    fn a_volume_is_safe_only_with_a_current_replica_elsewhere() {
        for (doomed, other, expected) in [
            ("*UpToDate UpToDate", "UpToDate UpToDate", false),
            ("", "*UpToDate DUnknown", false),
            ("UpToDate DUnknown", "*UpToDate DUnknown", false),
            ("Diskless DUnknown", "", false),
            ("Inconsistent UpToDate", "UpToDate Inconsistent", false),
            ("*UpToDate Inconsistent", "Inconsistent UpToDate", true),
            ("*UpToDate DUnknown", "UpToDate DUnknown", true),
            ("*UpToDate DUnknown", "*UpToDate DUnknown", true),
            ("UpToDate DUnknown", "", true),
            ("", "UpToDate DUnknown", true),
            ("", "UpToDate Outdated", false),
            ("", "Diskless DUnknown", true),
            ("", "Outdated DUnknown", true),
        ] {
            assert_eq!(is_endangered(doomed, other), expected, "{doomed}; {other}");
        }
    }
}
