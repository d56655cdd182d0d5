//! Diagnoses mirrored volumes from an [`Observation`], and gives the commands that repair them.
//!
//! | Module | Finds |
//! |---|---|
//! | `unusable` | Volumes that no host can mount, and replicas without a record |
//! | `replicas` | Replicas that are all outdated, have failed, or are not up |
//! | `connections` | `StandAlone` and one-sided connections, and split brains |
//! | `degraded` | Replicas whose host is unreachable, and former replicas |
//! | `failover` | Services without a second usable host |
//! | `out_of_sync` | Out-of-sync blocks between up-to-date replicas |
//! | `space` | Full pools and volumes |
//! | `messages` | Damaged file systems, and the other errors that `hived` reports |

mod connections;
mod degraded;
mod failover;
pub mod findings;
mod messages;
mod out_of_sync;
mod replicas;
mod space;
mod unusable;

use std::collections::BTreeMap;

use hive_inventory::volumes::{Cause, ResourceReport, VolumeReport};
use hive_volumes::{Module, Record};

use crate::Observation;
use findings::{Finding, Situation};

/// One volume, with the report of each host.
struct Case<'a> {
    name: &'a str,
    reports: BTreeMap<&'a str, &'a VolumeReport>,
    record: Option<&'a Record>,
    observation: &'a Observation,
}

impl<'a> Case<'a> {
    fn resources(&self) -> impl Iterator<Item = (&'a str, &'a ResourceReport)> {
        let reports = self.reports.iter();
        reports.filter_map(|(host, volume)| Some((*host, volume.resource.as_ref()?)))
    }

    fn resource(&self, host: &str) -> Option<&'a ResourceReport> {
        self.reports.get(host)?.resource.as_ref()
    }

    /// The hosts that should have a replica.
    fn copies(&self) -> Vec<&'a str> {
        match self.record {
            Some(record) => record.state.copies().collect(),
            None => {
                let copies = self
                    .reports
                    .iter()
                    .filter(|(_, volume)| volume.part == "copy");
                copies.map(|(host, _)| *host).collect()
            }
        }
    }

    /// Whether the volume uses DRBD 8.4. Its replicas may be flagged at any moment, and only `hived` checks that flag
    /// before it connects, so no step that connects them is safe.
    fn is_pair(&self) -> bool {
        match self.record {
            Some(record) => record.identity.module == Module::Drbd84,
            None => !self.observation.is_drbd9,
        }
    }

    /// The class of the error that a host reports.
    fn cause(&self, host: &str) -> Option<Cause> {
        Cause::of(self.reports.get(host)?.trouble.as_ref()?)
    }

    /// Whether `hived` keeps a replica disconnected because its disk hangs, has failed or is missing.
    fn is_held_back(&self, host: &str) -> bool {
        let is_diskless = |r: &ResourceReport| matches!(r.disk.as_str(), "Failed" | "Diskless");
        matches!(self.cause(host), Some(Cause::DiskFailed | Cause::DiskHung))
            || (self.is_pair() && self.resource(host).is_some_and(is_diskless))
    }

    fn is_used(&self) -> bool {
        self.resources().any(|(_, resource)| resource.primary)
    }
}

/// All findings, the worst first.
pub fn diagnose(observation: &Observation) -> Vec<Finding> {
    let (reports, records) = (&observation.reports, observation.records.as_ref());
    let case = |name| Case {
        name,
        reports: BTreeMap::new(),
        record: records.and_then(|records| records.volumes.get(name)),
        observation,
    };
    let names = records
        .into_iter()
        .flat_map(|records| records.volumes.keys());
    let mut cases: BTreeMap<&str, Case<'_>> = names.map(|n| (n.as_str(), case(n))).collect();
    for (host, report) in reports {
        for (name, volume) in report.iter().flat_map(|report| &report.volumes) {
            let case = cases.entry(name).or_insert_with(|| case(name));
            case.reports.insert(host, volume);
        }
    }
    let mut findings = unusable::unknown(observation);
    findings.extend(unusable::no_quorum(observation));
    for case in cases.values() {
        let mut connections = connections::stand_alone(case);
        if let Some(finding) = unusable::pair(case).or_else(|| unusable::mesh(case)) {
            // Accepting a replica resolves a split brain without discarding the other.
            connections.retain(|finding| finding.situation != Situation::SplitBrain);
            findings.push(finding);
        } else {
            findings.extend(replicas::all_outdated(case));
            findings.extend(degraded::unreachable(case));
            findings.extend(degraded::former_replicas(case));
        }
        findings.extend(replicas::failed(case));
        findings.extend(connections);
        findings.extend(connections::half_connected(case));
        findings.extend(out_of_sync::marked(case));
        findings.extend(space::volume(case));
        findings.extend(messages::file_system(case));
        let explained: Vec<String> = findings.iter().flat_map(Finding::parts).collect();
        findings.extend(messages::others(case, &explained));
    }
    for (host, report) in reports {
        let Ok(report) = report else { continue };
        findings.extend(space::pools(host, report, observation));
        findings.extend(messages::faults(host, report));
    }
    findings.extend(failover::findings(observation, &findings));
    findings.sort_by_key(|finding| finding.situation);
    findings
}

/// The findings for hosts that report no disks. Without a record, the stage uses DRBD 9.
#[cfg(test)]
fn examine(reports: &crate::Reports, records: Option<&hive_records::Records>) -> Vec<Finding> {
    diagnose(&Observation {
        reports: reports.clone(),
        records: records.cloned(),
        is_drbd9: true,
        managers: reports.keys().take(1).cloned().collect(),
        ..Observation::default()
    })
}
