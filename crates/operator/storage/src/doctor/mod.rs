//! What is wrong with mirrored volumes, of what the hosts report, and the exact next step. Pure.
//!
//! | file | what it recognises |
//! |---|---|
//! | `connections.rs` | hosts that do not see each other, or of which one only thinks so |
//! | `copies.rs` | copies that are all old, that failed, that are not up |
//! | `unusable.rs` | volumes that no host can mount, and replicas without a record |
//! | `degraded.rs` | replicas whose host is unreachable, and former replicas |
//! | `failover.rs` | services without a second usable host |
//! | `marks.rs` | blocks that are marked as different though all copies are up to date |
//! | `room.rs` | full pools and volumes |
//! | `words.rs` | what hived says in words: damaged file systems, and all else |
//! | `findings.rs` | what is found, and steps as commands |

mod connections;
mod copies;
mod degraded;
mod failover;
pub mod findings;
mod marks;
mod room;
mod unusable;
mod words;

use std::collections::BTreeMap;

use hive_inventory::volumes::{ResourceReport, VolumeReport};
use hive_volumes::Record;

use crate::Observation;
use findings::{Finding, Situation};

/// A volume, as all hosts tell of it.
struct Case<'a> {
    name: &'a str,
    told: BTreeMap<&'a str, &'a VolumeReport>,
    record: Option<&'a Record>,
    observation: &'a Observation,
}

impl<'a> Case<'a> {
    fn resources(&self) -> impl Iterator<Item = (&'a str, &'a ResourceReport)> {
        let told = self.told.iter();
        told.filter_map(|(host, volume)| Some((*host, volume.resource.as_ref()?)))
    }

    fn resource(&self, host: &str) -> Option<&'a ResourceReport> {
        self.told.get(host)?.resource.as_ref()
    }

    /// Hosts that are to keep a copy.
    fn copies(&self) -> Vec<&'a str> {
        match self.record {
            Some(record) => record.state.copies().collect(),
            None => {
                let copies = self.told.iter().filter(|(_, volume)| volume.part == "copy");
                copies.map(|(host, _)| *host).collect()
            }
        }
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
        told: BTreeMap::new(),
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
            case.told.insert(host, volume);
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
            findings.extend(copies::all_outdated(case));
            findings.extend(degraded::unreachable(case));
            findings.extend(degraded::former_replicas(case));
        }
        findings.extend(copies::failed(case));
        findings.extend(connections);
        findings.extend(connections::half_connected(case));
        findings.extend(marks::marked(case));
        findings.extend(room::volume(case));
        findings.extend(words::file_system(case));
        let explained: Vec<String> = findings.iter().flat_map(Finding::parts).collect();
        findings.extend(words::others(case, &explained));
    }
    for (host, report) in reports {
        let Ok(report) = report else { continue };
        findings.extend(room::pool(host, report, observation));
        findings.extend(words::faults(host, report));
    }
    findings.extend(failover::findings(observation));
    findings.sort_by_key(|finding| finding.situation);
    findings
}

/// The findings for hosts that report no disks.
#[cfg(test)]
fn examine(reports: &crate::Reports, records: Option<&hive_records::Records>) -> Vec<Finding> {
    diagnose(&Observation {
        reports: reports.clone(),
        records: records.cloned(),
        managers: reports.keys().take(1).cloned().collect(),
        ..Observation::default()
    })
}
