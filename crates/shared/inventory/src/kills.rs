//! The containers that a host killed because they exhausted a resource.

use serde::{Deserialize, Serialize};

/// A JSON list of [`Kill`], oldest first.
pub const KILLS: &str = "/var/lib/hive/kills.json";

/// The CPU shares of hive's build and backup containers, a quarter of Docker's default. The guard treats a container with
/// exactly this value as batch work. A task cannot have it.
pub const BATCH_CPU_SHARES: u32 = 256;
/// The cgroup of batch work that is not a container.
pub const BATCH_CGROUP: &str = "/containers.slice/containers-batch.slice";

/// One kill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kill {
    /// Unix time.
    pub time: u64,
    /// The container's ID.
    pub container: String,
    /// The container's name, or its short ID if the name is unknown.
    pub name: String,
    /// The service, if the container was a task.
    pub service: Option<String>,
    /// Why it was killed.
    pub cause: Cause,
}

/// Why a container was killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Cause {
    /// The containers exhausted their share of the host's memory.
    Memory,
    /// The kernel's OOM killer ended one of its processes, usually at the container's own limit.
    OomKiller,
    /// The containers exhausted their share of the host's processes.
    Processes,
    /// Its writable layer filled `/var`.
    Disk,
    /// Memory or processes were exhausted, and it was an image build or a backup.
    Batch,
    /// Memory was exhausted although every container was within its limit or reservation.
    Overcommit,
    /// Memory or processes were exhausted, and killing another service twice had not helped.
    Displaced,
    /// A cause that a later release added.
    #[serde(other)]
    Other,
}

impl Cause {
    /// The name in JSON and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::OomKiller => "oom_killer",
            Self::Processes => "processes",
            Self::Disk => "disk",
            Self::Batch => "batch",
            Self::Overcommit => "overcommit",
            Self::Displaced => "displaced",
            Self::Other => "other",
        }
    }

    /// What happened, and the next step.
    pub fn explanation(self) -> &'static str {
        match self {
            Self::Memory => {
                "the host ran out of memory and this container had grown most of those without a memory limit or reservation; give it one, or add memory"
            }
            Self::OomKiller => {
                "the kernel's OOM killer ended one of its processes; check its memory limit"
            }
            Self::Processes => {
                "the host ran out of processes and this container had started most; give it a process limit"
            }
            Self::Disk => {
                "its writable layer filled /var; write that data to a volume, or enlarge the system disk"
            }
            Self::Batch => {
                "the host ran out of memory or processes, and builds and backups give way to services; run it again when the host has more free memory, or use a separate repository host"
            }
            Self::Overcommit => {
                "the host ran out of memory although its containers were within their limits and reservations; lower those, move a service, or add memory"
            }
            Self::Displaced => {
                "the host ran out of memory or processes, and killing another service twice had not helped; set memory limits, move a service, or add memory"
            }
            Self::Other => "see `journalctl -u hive-guard` on the host",
        }
    }
}

impl Kill {
    /// The service, or the name of a container that has none.
    pub fn owner(&self) -> &str {
        self.service.as_deref().unwrap_or(&self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_are_stored_by_name_and_unknown_ones_are_read() {
        use Cause::{Batch, Disk, Displaced, Memory, OomKiller, Other, Overcommit, Processes};
        for cause in [
            Memory, OomKiller, Processes, Disk, Batch, Overcommit, Displaced,
        ] {
            assert_eq!(serde_json::to_value(cause).unwrap(), cause.name());
        }
        let text = r#"{"time":1,"container":"c","name":"n","cause":"later","later":1}"#;
        let kill: Kill = serde_json::from_str(text).unwrap();
        assert_eq!((kill.cause, kill.owner()), (Other, "n"));
    }
}
