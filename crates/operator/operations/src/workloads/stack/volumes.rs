//! Volumes of a stack that the inventory mirrors: external ones to the file, and more than a name to docker.

use std::collections::BTreeSet;

use hive_access::local_data::Service;
use hive_deploy::actual::Actual;
use hive_deploy::desired::Desired;
use hive_deploy::from_site::mirrored::{self, Reach};

use crate::error::{CommandError, Result};
use crate::site::phase_context::Context;
use crate::site::service_names;
use crate::workloads::deployment::missing;

/// To the file a volume that the inventory mirrors is an external one; only the swarm's records tell.
pub fn complete(desired: &mut Desired, actual: &Actual, reach: Reach) {
    mirrored::complete(desired, |volume| missing::has_record(volume, actual), reach);
}

/// Those of the file's external volumes that the inventory mirrors.
pub fn mirrored(context: &Context<'_>, external: &BTreeSet<String>) -> Result<Vec<String>> {
    if external.is_empty() {
        return Ok(Vec::new());
    }
    let services = service_names::of_stage(&context.folder.site, context.stage.name)?;
    let volumes = services.into_iter().flat_map(|service| service.volumes);
    let mirrored = volumes.filter(|volume| volume.kind == "drbd");
    let mut mirrored: BTreeSet<String> = mirrored.map(|volume| volume.name).collect();
    mirrored.extend(service_names::declared(
        &context.folder.site,
        context.stage.name,
        "volumes",
    ));
    Ok(mirrored.intersection(external).cloned().collect())
}

/// Docker would put an empty volume of its own in place of one that is not made yet.
pub fn refuse_missing(mirrored: &[String], actual: &Actual) -> Result<()> {
    let missing = mirrored
        .iter()
        .filter(|name| !missing::has_record(name, actual));
    let missing: Vec<&str> = missing.map(String::as_str).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let error = anyhow::anyhow!(
        "mirrored volumes in the inventory do not exist yet: {}; nothing was deployed",
        missing.join(", ")
    );
    Err(CommandError::from(error).hint("run `hive apply` first"))
}

/// Refuses an external volume that does not exist, which Docker would create empty on each node.
pub fn refuse_unknown(
    desired: &Desired,
    external: &BTreeSet<String>,
    actual: &Actual,
) -> Result<()> {
    for service in desired.services.iter().map(|it| Service::of(&it.spec)) {
        for mount in service.local(&BTreeSet::new()) {
            let name = &mount.source;
            if external.contains(name) && !actual.volumes.values().any(|own| own.contains_key(name))
            {
                let error = anyhow::anyhow!(
                    "service {}: no host has the external volume {name}; nothing was deployed",
                    service.name
                );
                return Err(CommandError::from(error).hint(
                    "correct the name, omit `external`, or define the volume in the inventory and run `hive apply`",
                ));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use hive_deploy::actual::Found;
    use hive_deploy::desired::DesiredService;
    use serde_json::{Value, json};

    #[test]
    fn a_volume_with_a_record_is_mounted_as_mirrored() {
        let spec = json!({"TaskTemplate": {"ContainerSpec": {"Mounts": [
            {"Type": "volume", "Source": "dbdata", "Target": "/a"},
            {"Type": "volume", "Source": "other", "Target": "/b"}]}}});
        let service = DesiredService {
            name: "shop_db".into(),
            spec: serde_json::from_value(spec).unwrap(),
            keep_replicas: false,
        };
        let mut desired = Desired {
            services: vec![service],
            ..Desired::default()
        };
        let mut actual = Actual::default();
        let record = "hive.volume.dbdata".to_owned();
        actual.configs.insert(record, Found::default());
        complete(&mut desired, &actual, Reach::WithCopies);
        let task = serde_json::to_value(&desired.services[0].spec.task_template).unwrap();
        let mounts = &task["ContainerSpec"]["Mounts"];
        let drbd = json!({"DriverConfig": {"Name": "drbd"}});
        assert_eq!(mounts[0]["VolumeOptions"], drbd);
        assert_eq!(mounts[1]["VolumeOptions"], Value::Null);
        assert_eq!(
            task["Placement"]["Constraints"],
            json!(["node.labels.hive.volume.dbdata == true"])
        );
    }
}
