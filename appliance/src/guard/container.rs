//! Reads Docker's own files about a container, because dockerd may be slow, or remove it before it responds.

use std::collections::BTreeMap;
use std::fs;

use hive_inventory::kills::BATCH_CPU_SHARES;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::paths::Paths;

pub(super) const SERVICE_LABEL: &str = "com.docker.swarm.service.name";

/// What does not change while a container runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Description {
    pub name: String,
    pub service: Option<String>,
    pub is_batch: bool,
    pub has_volume: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Container {
    name: String,
    config: Config,
    mount_points: Option<BTreeMap<String, MountPoint>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Config {
    labels: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
struct MountPoint {
    #[serde(rename = "RW")]
    is_writable: bool,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HostConfig {
    cpu_shares: u32,
}

impl Description {
    /// A container whose files are gone is named by its short ID.
    pub fn read(paths: &Paths, id: &str) -> Self {
        let container: Container = read(paths, id, "config.v2.json");
        let host_config: HostConfig = read(paths, id, "hostconfig.json");
        let mut mounts = container.mount_points.iter().flat_map(BTreeMap::values);
        Self {
            name: match container.name.trim_start_matches('/') {
                "" => format!("{id:.12}"),
                name => name.to_owned(),
            },
            has_volume: mounts.any(|mount| mount.is_writable),
            service: (container.config.labels).and_then(|mut labels| labels.remove(SERVICE_LABEL)),
            is_batch: host_config.cpu_shares == BATCH_CPU_SHARES,
        }
    }

    /// Batch work that is not a container.
    pub fn batch(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            service: None,
            is_batch: true,
            has_volume: false,
        }
    }
}

fn read<T: DeserializeOwned + Default>(paths: &Paths, id: &str, file: &str) -> T {
    let path = paths
        .root()
        .join("var/lib/docker/containers")
        .join(id)
        .join(file);
    serde_json::from_slice(&fs::read(path).unwrap_or_default()).unwrap_or_default()
}
