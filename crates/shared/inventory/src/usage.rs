//! The CPU and memory that a host and its services use.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Holds the latest `Result<HostUsage, String>`, beside the node's status.
pub const FILE_NAME: &str = "usage.json";
/// An older measurement is not reported.
pub const MAX_AGE: Duration = Duration::from_secs(30);

/// What some tasks of a service use.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ServiceUsage {
    /// Their number.
    pub tasks: u64,
    /// CPU seconds per second.
    pub cpu: f64,
    /// Bytes that cannot be reclaimed.
    pub memory: u64,
}

impl ServiceUsage {
    /// Counts further tasks.
    pub fn include(&mut self, tasks: u64, cpu: f64, memory: u64) {
        self.tasks += tasks;
        self.cpu += cpu;
        self.memory += memory;
    }
}

/// One measurement of a host. Memory is in bytes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HostUsage {
    /// CPU seconds per second.
    pub cpu: f64,
    /// The number of CPUs.
    pub cpu_total: u64,
    /// The memory that is not available.
    pub memory: u64,
    /// All memory.
    pub memory_total: u64,
    /// What further containers could use.
    pub memory_spare: u64,
    /// The services with tasks on this host.
    pub services: BTreeMap<String, ServiceUsage>,
}

/// The measurements of a stage.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct StageUsage {
    /// By short name.
    pub hosts: BTreeMap<String, HostUsage>,
    /// The sums over those hosts.
    pub services: BTreeMap<String, ServiceUsage>,
    /// Why each other host is left out.
    pub errors: BTreeMap<String, String>,
}

impl FromIterator<(String, Result<HostUsage, String>)> for StageUsage {
    fn from_iter<I: IntoIterator<Item = (String, Result<HostUsage, String>)>>(reports: I) -> Self {
        let mut stage = Self::default();
        for (host, report) in reports {
            match report {
                Ok(usage) => drop(stage.hosts.insert(host, usage)),
                Err(error) => drop(stage.errors.insert(host, error)),
            }
        }
        for (name, part) in stage.hosts.values().flat_map(|host| &host.services) {
            stage.services.entry(name.clone()).or_default().include(
                part.tasks,
                part.cpu,
                part.memory,
            );
        }
        stage
    }
}
