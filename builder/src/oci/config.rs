//! The image configuration document (OCI image specification, `config.md`).

use std::collections::BTreeMap;

use hive_inventory::architecture::Architecture;
use hive_inventory::options::LAST_UPDATE_LABEL;
use serde_json::json;

use super::{Blob, Digest};

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Defaults for containers of an image.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunConfig {
    /// Environment variables; `PATH` is added if absent.
    pub env: BTreeMap<String, String>,
    /// Entry point.
    pub entrypoint: Option<Vec<String>>,
    /// Command; `bash` if there is no entry point either.
    pub command: Option<Vec<String>>,
    /// User name or ID.
    pub user: Option<String>,
    /// Working directory.
    pub working_dir: Option<String>,
    /// Signal that stops the container.
    pub stop_signal: Option<String>,
    /// Exposed ports, such as `80/tcp`.
    pub expose: Vec<String>,
}

impl RunConfig {
    /// Renders the document for layers with these uncompressed digests. `last_update`, the day of the packages' last full
    /// update, becomes a label.
    pub(crate) fn render(
        &self,
        diff_ids: &[Digest],
        architecture: Architecture,
        last_update: Option<String>,
    ) -> Blob {
        let mut env = self.env.clone();
        env.entry("PATH".into()).or_insert_with(|| PATH.into());
        let env: Vec<_> = env
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        let ports: BTreeMap<_, _> = self.expose.iter().map(|port| (port, json!({}))).collect();
        let shell = self.entrypoint.is_none().then(|| vec!["bash".to_owned()]);
        // Sorted keys keep the image ID independent of serde_json's `preserve_order` feature.
        let mut document = json!({
            "architecture": architecture.name(),
            "config": {
                "Cmd": self.command.clone().or(shell),
                "Entrypoint": self.entrypoint,
                "Env": env,
                "ExposedPorts": ports,
                "StopSignal": self.stop_signal,
                "User": self.user,
                "WorkingDir": self.working_dir,
            },
            "created": "2025-01-01T00:00:00Z",
            "os": "linux",
            "rootfs": {"diff_ids": diff_ids, "type": "layers"},
        });
        if let Some(day) = last_update {
            document["config"]["Labels"] = json!({ LAST_UPDATE_LABEL: day });
            document["config"].sort_all_objects();
        }
        Blob::from_bytes(document.to_string().as_bytes())
    }
}
