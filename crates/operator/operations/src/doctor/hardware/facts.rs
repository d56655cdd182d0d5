//! What `probe.py` measures, and its assessment. The thresholds are untested on real machines, so they only warn.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// Every commit of Raft or a database waits for a sync.
const MAX_MEDIAN_SYNC_MS: f64 = 10.0;
const MAX_P99_SYNC_MS: f64 = 100.0;
const MIN_LINK_MEGABITS: u32 = 1000;
const MIN_THROUGHPUT_MEGABITS: f64 = 500.0;
const MAX_ROUND_TRIP_MS: f64 = 5.0;
/// A witness takes part only in Raft and in leases.
const MAX_WITNESS_ROUND_TRIP_MS: f64 = 50.0;

#[derive(Serialize, Deserialize)]
pub struct Facts {
    /// For `/var` and each thin pool.
    sync_latency: BTreeMap<String, Latency>,
    disks: Vec<Disk>,
    ports: Vec<Port>,
    /// The identity of the one that is running.
    watchdog: Option<String>,
    can_write_uefi: bool,
    memory_errors: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Latency {
    Measured { median_ms: f64, p99_ms: f64 },
    Failed { error: String },
}

#[derive(Serialize, Deserialize)]
struct Disk {
    name: String,
    model: String,
    sector_bytes: u32,
    has_volatile_cache: bool,
    is_healthy: Option<bool>,
}

#[derive(Serialize, Deserialize)]
struct Port {
    name: String,
    has_carrier: bool,
    megabits: Option<u32>,
    is_half_duplex: bool,
    lacks_lacp_partner: bool,
    networks: BTreeSet<String>,
}

/// The network from one host to another.
#[derive(Serialize)]
pub struct Path {
    pub from: String,
    pub to: String,
    pub round_trip_ms: f64,
    pub megabits: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    Ok,
    Warning,
    Error,
}

/// A line of the report.
#[derive(Serialize)]
pub struct Check {
    pub subject: String,
    pub value: String,
    pub status: Status,
    pub advice: Vec<&'static str>,
}

impl Check {
    pub fn new(subject: impl Into<String>, value: impl Into<String>) -> Self {
        Self {
            subject: subject.into(),
            value: value.into(),
            status: Status::Ok,
            advice: Vec::new(),
        }
    }

    fn warn_if(mut self, condition: bool, advice: &'static str) -> Self {
        if condition {
            self.advice.push(advice);
            if self.status == Status::Ok {
                self.status = Status::Warning;
            }
        }
        self
    }

    pub fn fail_if(mut self, condition: bool, advice: &'static str) -> Self {
        if condition {
            self.status = Status::Error;
        }
        self.warn_if(condition, advice)
    }
}

impl Facts {
    pub fn largest_sector(&self) -> u32 {
        self.disks
            .iter()
            .map(|disk| disk.sector_bytes)
            .max()
            .unwrap_or_default()
    }

    /// `common_sector` is the largest sector size that every host has.
    pub fn assess(&self, common_sector: u32) -> Vec<Check> {
        let mut checks = Vec::from_iter(
            self.sync_latency
                .iter()
                .map(|(place, latency)| latency.assess(place)),
        );
        checks.extend(self.disks.iter().map(|disk| disk.assess(common_sector)));
        checks.extend(self.ports.iter().map(|port| port.assess(&self.ports)));
        let watchdog = self.watchdog.as_deref();
        checks.extend([
            Check::new("watchdog", watchdog.unwrap_or("none"))
                .fail_if(watchdog.is_none(), "a hung host will not restart; set `image.software_watchdog: true`")
                .warn_if(watchdog == Some("Software Watchdog"), "no hardware watchdog is in use, so a hung kernel may not restart; enable one in the firmware or hypervisor"),
            Check::new("UEFI variables", if self.can_write_uefi { "writable" } else { "not writable" })
                .warn_if(!self.can_write_uefi, "only /var can record a failed disk; check the firmware's write protection"),
            Check::new("memory", format!("{} errors reported", self.memory_errors))
                .warn_if(self.memory_errors > 0, "`journalctl -k -g EDAC` names the module to replace"),
        ]);
        checks
    }
}

impl Latency {
    fn assess(&self, place: &str) -> Check {
        let subject = format!("sync on {place}");
        match *self {
            Self::Failed { ref error } => Check::new(subject, error).fail_if(true, "not measured; see `hive status`"),
            Self::Measured { median_ms, p99_ms } => Check::new(subject, format!("median {median_ms:.1} ms, p99 {p99_ms:.1} ms"))
                .warn_if(median_ms > MAX_MEDIAN_SYNC_MS || p99_ms > MAX_P99_SYNC_MS, "the disk is slow or busy, and every commit waits for it; use an SSD with power loss protection"),
        }
    }
}

impl Disk {
    fn assess(&self, common_sector: u32) -> Check {
        let cache = if self.has_volatile_cache {
            "write back"
        } else {
            "write through"
        };
        let health = match self.is_healthy {
            Some(true) => "SMART passed",
            Some(false) => "SMART failed",
            None => "health unknown",
        };
        Check::new(format!("disk {}", self.name), format!("{health}, {cache}, {}-byte sectors", self.sector_bytes))
            .fail_if(self.is_healthy == Some(false), "replace it")
            .warn_if(self.is_healthy.is_none(), "hive cannot see it fail; use the alerts of the BMC, RAID controller or hypervisor")
            .warn_if(self.sector_bytes > common_sector, "other hosts have smaller sectors, and a volume created there may not mount here; format the disks alike")
    }
}

impl Port {
    fn assess(&self, all: &[Self]) -> Check {
        let speed = match (self.has_carrier, self.megabits) {
            (false, _) => "no link".into(),
            (true, None) => "speed unknown".into(),
            (true, Some(megabits)) => format!("{megabits} Mbit/s"),
        };
        let is_slow = self
            .megabits
            .is_some_and(|megabits| megabits < MIN_LINK_MEGABITS);
        let shares_network = all
            .iter()
            .any(|other| other.name != self.name && !other.networks.is_disjoint(&self.networks));
        Check::new(format!("port {}", self.name), speed)
            .warn_if(!self.has_carrier || is_slow || self.is_half_duplex, "the link is down, slow or half duplex; check the cable and the switch")
            .warn_if(self.lacks_lacp_partner, "the switch does not respond to LACP; configure it, or set `bond_mode: active-backup`")
            .warn_if(shares_network, "another port is on the same LAN, which adds no redundancy; bond them for that")
    }
}

impl Path {
    /// `replicates`: whether both hosts may have replicas.
    pub fn assess(&self, replicates: bool) -> Check {
        let limit = if replicates {
            MAX_ROUND_TRIP_MS
        } else {
            MAX_WITNESS_ROUND_TRIP_MS
        };
        Check::new(
            format!("path to {}", self.to),
            format!("{:.1} ms, {:.0} Mbit/s", self.round_trip_ms, self.megabits),
        )
        .warn_if(
            self.round_trip_ms > limit,
            "each replicated write waits for a round trip; move the hosts closer",
        )
        .warn_if(
            replicates && self.megabits < MIN_THROUGHPUT_MEGABITS,
            "this throughput limits writes and resyncs; check the links and their load",
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn thresholds_only_warn_and_failures_are_errors() {
        let good = json!({
            "sync_latency": {"pool": {"median_ms": 0.3, "p99_ms": 2}},
            "disks": [{"name": "sda", "model": "", "sector_bytes": 512, "has_volatile_cache": true, "is_healthy": true}],
            "ports": [{"name": "eno1", "has_carrier": true, "megabits": 1000, "is_half_duplex": false, "lacks_lacp_partner": false, "networks": ["10.0.0.0/24"]}],
            "watchdog": "iTCO_wdt", "can_write_uefi": true, "memory_errors": 0,
        });
        for (pointer, value, expected) in [
            ("/sync_latency/pool/median_ms", json!(9000), Status::Warning),
            (
                "/sync_latency/pool",
                json!({"error": "full"}),
                Status::Error,
            ),
            ("/disks/0/is_healthy", json!(null), Status::Warning),
            ("/disks/0/is_healthy", json!(false), Status::Error),
            ("/disks/0/sector_bytes", json!(4096), Status::Warning),
            ("/ports/0/lacks_lacp_partner", json!(true), Status::Warning),
            ("/watchdog", json!(null), Status::Error),
        ] {
            let mut facts = good.clone();
            *facts.pointer_mut(pointer).unwrap() = value;
            let checks = serde_json::from_value::<Facts>(facts).unwrap().assess(512);
            let statuses = checks
                .iter()
                .map(|check| check.status)
                .filter(|status| *status != Status::Ok);
            assert_eq!(Vec::from_iter(statuses), [expected], "{pointer}");
        }
    }
}
