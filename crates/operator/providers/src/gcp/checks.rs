//! What Google Cloud would refuse: machine types, permissions and quotas.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use hive_inventory::architecture::Architecture;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use super::instance::{is_in_region, zone};
use super::naming::valid;
use super::{Gcp, disks};
use crate::cloud::doctor::{Permissions, Quota, listed_permissions};
use crate::cloud::resource::{Kind, Resource};
use crate::cloud::retry::{Class, allow};
use crate::cloud::spec::Machine;

const GUIDE: &str = include_str!("../../../../../docs/guide/provision/gcp.md");
/// The limit of `testIamPermissions`.
const PERMISSIONS_PER_REQUEST: usize = 100;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MachineType {
    architecture: Option<String>,
    guest_cpus: u64,
    pub accelerators: Vec<IgnoredAny>,
}

/// Every machine type supports UEFI.
pub fn machine_type(gcp: &Gcp<'_>, machine: &Machine<'_>) -> Result<MachineType> {
    let (zone, name) = (zone(machine)?, machine.instance_type);
    ensure!(
        is_in_region(gcp, zone),
        "zone {zone} is not in region {}",
        gcp.spec.region
    );
    ensure!(
        valid(name) == name,
        "`{name}` is not the name of a machine type; choose one such as n2-standard-2"
    );
    let found: Option<MachineType> = allow(
        Class::NotFound,
        gcp.get(&gcp.path(&format!("zones/{zone}/machineTypes/{name}"))),
    )?;
    let found = found.with_context(|| format!("zone {zone} has no machine type {name}; check `instance_type`, `available_zone` and `az_suffix_list`"))?;
    let architecture = found
        .architecture
        .as_deref()
        .and_then(Architecture::parse)
        .unwrap_or_default();
    gcp.spec.require_architecture(
        architecture == gcp.spec.architecture(),
        format!("machine type {name}"),
        ["n2-standard-2", "t2a-standard-2"],
    )?;
    Ok(found)
}

pub fn permissions(gcp: &Gcp<'_>) -> Result<Permissions> {
    #[derive(Deserialize)]
    struct Granted {
        #[serde(default)]
        permissions: Vec<String>,
    }
    let url = format!(
        "{}/v1/projects/{}:testIamPermissions",
        gcp.resource_manager, gcp.project
    );
    let (needed, mut missing) = (listed_permissions(GUIDE, gcp.spec), Vec::new());
    for some in needed.chunks(PERMISSIONS_PER_REQUEST) {
        let granted: Granted =
            gcp.send(|http| Ok(http.post(&url).json(&json!({"permissions": some}))))?;
        missing.extend(
            some.iter()
                .filter(|name| !granted.permissions.contains(name))
                .cloned(),
        );
    }
    let tested = format!("all {} are granted on the project", needed.len());
    Ok(Permissions { tested, missing })
}

pub fn quotas(gcp: &Gcp<'_>, new: &[Resource]) -> Result<Vec<Quota>> {
    #[derive(Deserialize)]
    struct Region {
        quotas: Vec<Metric>,
    }
    #[derive(Deserialize)]
    struct Metric {
        metric: String,
        limit: f64,
        usage: f64,
    }
    let region: Region = gcp.get(&gcp.path(&format!("regions/{}", gcp.spec.region)))?;
    let mut needed = BTreeMap::new();
    let mut add =
        |metric: &str, amount: u64| *needed.entry(metric.to_owned()).or_default() += amount;
    for resource in new {
        match resource.kind {
            Kind::Address | Kind::BalancerAddress => {
                add("STATIC_ADDRESSES", 1);
                add("IN_USE_ADDRESSES", 1);
            }
            Kind::Listener => add("EXTERNAL_NETWORK_LB_FORWARDING_RULES", 1),
            Kind::TargetGroup => add("INSTANCE_GROUPS", 1),
            Kind::Instance => {
                let machine = gcp.spec.machine(&resource.name)?;
                let cpus = match disks::series(machine.instance_type) {
                    "n1" | "e2" | "f1" | "g1" | "custom" => "CPUS".to_owned(),
                    series => format!("{}_CPUS", series.to_uppercase()),
                };
                add(&cpus, machine_type(gcp, machine)?.guest_cpus);
                let space = match disks::disk_type(gcp, machine) {
                    "pd-standard" => "DISKS_TOTAL_GB",
                    "pd-balanced" | "pd-ssd" => "SSD_TOTAL_GB",
                    "hyperdisk-balanced" => "HDB_TOTAL_GB",
                    _ => continue,
                };
                add(
                    space,
                    machine.disk_gib + machine.mirror_gib.unwrap_or_default(),
                );
            }
            _ => {}
        }
    }
    // A negative limit is none.
    let limited = region.quotas.into_iter().filter(|quota| quota.limit >= 0.0);
    Ok(limited
        .map(
            |Metric {
                 metric,
                 limit,
                 usage,
             }| Quota {
                needed: needed.remove(&metric).unwrap_or_default(),
                name: metric,
                used: usage as u64,
                limit: limit as u64,
            },
        )
        .collect())
}
