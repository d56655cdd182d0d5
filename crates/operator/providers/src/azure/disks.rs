//! The managed disks of VMs.

use anyhow::{Result, ensure};
use hive_inventory::cloud::AZURE_MIRROR_LUN;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Azure;
use super::checks::size;
use super::naming::Item;
use crate::cloud::api::Launch;
use crate::cloud::resource::{Kind, Property, Resource};
use crate::cloud::spec::Machine;

/// The types that can be OS disks.
const TYPES: [&str; 5] = [
    "Premium_LRS",
    "Premium_ZRS",
    "StandardSSD_LRS",
    "StandardSSD_ZRS",
    "Standard_LRS",
];

/// A VM's storage profile.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Storage {
    os_disk: Attached,
    data_disks: Vec<Attached>,
    pub disk_controller_type: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Attached {
    lun: u32,
    managed_disk: Item,
}

/// The profile of a deallocated VM has no sizes, so they come from the disks.
#[derive(Default, Deserialize)]
pub struct Disk {
    #[serde(rename = "diskSizeGB")]
    gib: Option<u64>,
}

pub fn of_vm(
    host: &str,
    storage: &Storage,
    all: &[Item<Disk>],
    is_allocated: bool,
) -> Vec<Resource> {
    let mirror = storage
        .data_disks
        .iter()
        .find(|disk| disk.lun == AZURE_MIRROR_LUN);
    let resource = |(kind, attached): (Kind, Option<&Attached>)| {
        let id = &attached?.managed_disk.id;
        let disk = all.iter().find(|disk| disk.id.eq_ignore_ascii_case(id))?;
        Some(
            Resource::new(kind, host)
                .id(id)
                .marked(Property::InUse, kind == Kind::BootDisk && is_allocated)
                .with(Property::Capacity, disk.properties().gib)
                .with(Property::DiskType, disk.sku.as_ref().map(|sku| &sku.name)),
        )
    };
    let disks = [
        (Kind::BootDisk, Some(&storage.os_disk)),
        (Kind::MirrorDisk, mirror),
    ];
    disks.into_iter().filter_map(resource).collect()
}

pub fn storage_type<'a>(azure: &Azure<'a>, machine: &Machine<'_>) -> Result<&'a str> {
    let has_premium = size(azure, machine.instance_type)?.has("PremiumIO", "True");
    let default = if has_premium {
        "Premium_LRS"
    } else {
        "StandardSSD_LRS"
    };
    let name = azure
        .spec
        .stage
        .cloud
        .disk_type
        .as_deref()
        .unwrap_or(default);
    ensure!(
        TYPES.contains(&name),
        "`disk_type` is {name}; choose one of: {}",
        TYPES.join(", ")
    );
    ensure!(
        has_premium || !name.starts_with("Premium"),
        "VM size {} does not support {name}; change `disk_type` or `instance_type`",
        machine.instance_type
    );
    Ok(name)
}

/// The `storageProfile` of a new VM.
pub fn profile(azure: &Azure<'_>, launch: &Launch<'_>) -> Result<Value> {
    let (machine, storage) = (launch.machine, storage_type(azure, launch.machine)?);
    let disk = |source: &str, gib: u64, caching: &str| {
        json!({
            "createOption": source,
            "deleteOption": "Delete",
            "diskSizeGB": gib,
            "caching": caching,
            "managedDisk": {"storageAccountType": storage},
        })
    };
    let mirror = machine.mirror_gib.map(|gib| {
        let mut mirror = disk("Empty", gib, "None");
        mirror["lun"] = AZURE_MIRROR_LUN.into();
        mirror
    });
    Ok(json!({
        "imageReference": {"id": launch.image.id},
        "osDisk": disk("FromImage", machine.disk_gib, "ReadWrite"),
        "dataDisks": mirror.as_slice(),
    }))
}
