//! Past faults of volumes that work again. `hived` publishes them for the node status and the metrics.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::storage::SnapshotName;

/// The file with the [`Findings`], beside the node status.
pub const FILE_NAME: &str = "volume-findings.json";
/// The file with the usage of the thin pools besides the seed's, which the node status lacks. It is beside that too.
pub const POOLS_FILE_NAME: &str = "volume-pools.json";
/// On a former replica that has writes which the volume lacks.
pub const DIVERGED_TAG: &str = "hive.diverged";

/// By volume name.
pub type Findings = BTreeMap<String, VolumeFindings>;

/// The findings about one volume on one host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VolumeFindings {
    /// How often its disk failed in the last day.
    pub disk_failures: usize,
    /// How often its dead file system was remounted in the last hour.
    pub remounts: usize,
    /// The former replicas with [`DIVERGED_TAG`].
    pub diverged: Vec<SnapshotName>,
}

/// The notices for the status of `host`.
pub fn notices(findings: &Findings, host: &str) -> Vec<String> {
    let mut notices = Vec::new();
    for (name, found) in findings {
        let mut add = |text: String| notices.push(format!("volume {name}: {text}"));
        if found.disk_failures > 0 {
            add(format!(
                "disk failures in the last day: {}; see `dmesg` on {host}",
                found.disk_failures
            ));
        }
        if found.remounts > 0 {
            add(format!(
                "remounts of its failed file system in the last hour: {}; see `dmesg` on {host}",
                found.remounts
            ));
        }
        for snapshot in &found.diverged {
            add(format!(
                "former replica {snapshot} has writes that the volume lacks; once they are recovered or not needed, \
                 run `hive volumes snapshot delete {name} {snapshot} --on {host}`"
            ));
        }
    }
    notices
}
