//! The disks of instances.

use anyhow::{Result, ensure};
use hive_inventory::cloud::GCE_MIRROR_DEVICE;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Gcp;
use super::client::path_of;
use super::naming::{Tags, valid};
use crate::cloud::api::Launch;
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::spec::Machine;

const HDD: &str = "pd-standard";
const BALANCED: &str = "pd-balanced";
const HYPERDISK: &str = "hyperdisk-balanced";
/// The series whose default is [`HDD`], and which boot from Persistent Disk only. `custom` is N1.
const EARLY_SERIES: [&str; 14] = [
    "a2", "c2", "c2d", "custom", "e2", "f1", "g1", "m1", "m2", "n1", "n2", "n2d", "t2a", "t2d",
];
/// The other series that support Persistent Disk. Later ones have only Hyperdisk.
const MIXED_SERIES: [&str; 7] = ["a3", "c3", "c3d", "g2", "h3", "m3", "z3"];

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Attached {
    boot: bool,
    device_name: String,
    source: String,
    disk_size_gb: Option<String>,
}

pub fn series(machine_type: &str) -> &str {
    machine_type.split('-').next().unwrap_or_default()
}

fn has_persistent_disk(machine_type: &str) -> bool {
    EARLY_SERIES.contains(&series(machine_type)) || MIXED_SERIES.contains(&series(machine_type))
}

fn supports(machine_type: &str, disk_type: &str) -> bool {
    match disk_type {
        HDD => EARLY_SERIES.contains(&series(machine_type)),
        _ if disk_type.starts_with("pd-") => has_persistent_disk(machine_type),
        _ => {
            !EARLY_SERIES.contains(&series(machine_type))
                || matches!(series(machine_type), "m1" | "m2")
        }
    }
}

fn ssd_type(machine_type: &str) -> &'static str {
    if has_persistent_disk(machine_type) {
        BALANCED
    } else {
        HYPERDISK
    }
}

pub fn disk_type<'a>(gcp: &Gcp<'a>, machine: &Machine<'_>) -> &'a str {
    (gcp.spec.stage.cloud.disk_type.as_deref()).unwrap_or(ssd_type(machine.instance_type))
}

/// Earlier releases left the type to Compute Engine.
fn actual_type<'t>(tags: &'t Tags, machine_type: &str) -> &'t str {
    match &tags.disk_type {
        Some(name) => name,
        None if EARLY_SERIES.contains(&series(machine_type)) => HDD,
        None => ssd_type(machine_type),
    }
}

/// Whether an instance can keep its disks when its machine type changes.
pub fn fit(tags: &Tags, current: &str, wanted: &str) -> bool {
    series(current) == series(wanted) || supports(wanted, actual_type(tags, current))
}

pub fn observe(disks: &[Attached], tags: &Tags, machine_type: &str, observed: &mut Observed) {
    let (host, disk_type) = (&tags.name, actual_type(tags, machine_type));
    if tags.disk_type.is_none() && disk_type == HDD {
        observed.warnings.push(format!(
            "instance {host} was created with hard disks ({HDD}), which are slow; to replace the host and erase its disks, run `hive build-infra -D -l {host}`, then `hive build-infra`"
        ));
    }
    for disk in disks {
        let kind = match disk.device_name.as_str() {
            _ if disk.boot => Kind::BootDisk,
            GCE_MIRROR_DEVICE => Kind::MirrorDisk,
            _ => continue,
        };
        observed.resources.push(
            Resource::new(kind, host)
                .id(path_of(&disk.source))
                .with(Property::Capacity, disk.disk_size_gb.as_ref())
                .with(Property::DiskType, Some(disk_type)),
        );
    }
}

pub fn check(gcp: &Gcp<'_>, machine: &Machine<'_>) -> Result<()> {
    let (name, machine_type) = (disk_type(gcp, machine), machine.instance_type);
    ensure!(
        (name.starts_with("pd-") || name.starts_with("hyperdisk-")) && supports(machine_type, name),
        "machine type {machine_type} does not support the disk type {name}; set `disk_type` to one such as {}",
        ssd_type(machine_type)
    );
    let minimum = if name.starts_with("pd-") { 10 } else { 4 };
    ensure!(
        machine.mirror_gib.is_none_or(|gib| gib >= minimum),
        "a {name} disk has at least {minimum} GiB; raise `mirrored_disk_size`"
    );
    Ok(())
}

/// The `disks` of a new instance.
pub fn requests(gcp: &Gcp<'_>, launch: &Launch<'_>, instance: &str, zone: &str) -> Vec<Value> {
    let machine = launch.machine;
    let disk = |role: &str, gib: u64| {
        // Unique, because Compute Engine attaches an existing disk of the same name, and later deletes it.
        let name = format!(
            "{instance}-{role}-{:08x}",
            uuid::Uuid::new_v4().as_fields().0
        );
        json!({
            "autoDelete": true,
            "initializeParams": {
                "diskName": valid(&name),
                "diskSizeGb": gib.to_string(),
                "diskType": format!("zones/{zone}/diskTypes/{}", disk_type(gcp, machine)),
                "labels": gcp.labels(),
            },
        })
    };
    let mut boot = disk("boot", machine.disk_gib);
    boot["boot"] = true.into();
    boot["initializeParams"]["sourceImage"] = launch.image.id.as_str().into();
    let mirror = machine.mirror_gib.map(|gib| {
        let mut mirror = disk("mirror", gib);
        mirror["deviceName"] = GCE_MIRROR_DEVICE.into();
        mirror
    });
    [boot].into_iter().chain(mirror).collect()
}
