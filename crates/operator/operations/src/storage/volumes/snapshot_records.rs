//! Removes the records of the snapshots before updates together with their volumes.
//!
//! A record has the definitions of its services, with the passwords in their environment, and cannot be restored once one
//! of its volumes is gone.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bollard::Docker;
use hive_deploy::actual::Actual;
use hive_inventory::checkpoints::CONFIG_LABEL;
use hive_snapshots::checkpoints::Checkpoint;

use crate::error::Result;
use crate::output;
use crate::workloads::deployment::connected::{Connected, told};

/// Each record's config name, with its volumes.
fn all(actual: &Actual) -> impl Iterator<Item = (&String, BTreeSet<String>)> {
    actual.configs.iter().filter_map(|(name, config)| {
        config.spec.labels.as_ref()?.get(CONFIG_LABEL)?;
        let data = BASE64_STANDARD.decode(config.spec.data.as_ref()?).ok()?;
        let checkpoint: Checkpoint = serde_json::from_slice(&data).ok()?;
        Some((name, checkpoint.volumes.into_keys().collect()))
    })
}

/// The volumes that a record names. They may be gone.
pub fn volumes(actual: &Actual) -> BTreeSet<String> {
    all(actual).flat_map(|(_, volumes)| volumes).collect()
}

/// The names of the configs that record a snapshot of one of the `volumes`.
pub fn of(actual: &Actual, volumes: &BTreeSet<String>) -> Vec<String> {
    let records = all(actual).filter(|(_, saved)| !saved.is_disjoint(volumes));
    records.map(|(name, _)| name.clone()).collect()
}

/// Removes these configs.
pub async fn remove(connected: &mut Connected<'_>, names: &[String]) -> Result<()> {
    for name in names {
        let (doing, name) = (format!("removing config {name}"), name.as_str());
        let request = |docker: Docker| async move { docker.delete_config(name).await };
        match connected.swarm.ask(&doing, request).await {
            Err(error) if error.status() != Some(404) => return Err(told(error)),
            _ => {}
        }
        output::say(&format!("  config {name} removed"));
    }
    Ok(())
}
