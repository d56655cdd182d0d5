//! Virtual machines and their sizes.

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use hive_inventory::cloud::AZURE_MIRROR_LUN;
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use super::Azure;
use crate::cloud::api::Launch;
use crate::cloud::resource::{Kind, Observed, Property};
use crate::cloud::retry::poll;
use crate::cloud::spec::Machine;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Vm {
    hardware_profile: Hardware,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Hardware {
    vm_size: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct InstanceView {
    statuses: Vec<Status>,
}

#[derive(Deserialize)]
struct Status {
    code: String,
}

/// A resource SKU.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Size {
    name: String,
    resource_type: String,
    capabilities: Vec<Capability>,
    location_info: Vec<Zones>,
    restrictions: Vec<Restriction>,
}

#[derive(Deserialize)]
struct Capability {
    name: String,
    value: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Zones {
    zones: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Restriction {
    r#type: String,
    restriction_info: Zones,
}

impl Size {
    fn has(&self, name: &str, value: &str) -> bool {
        self.capabilities
            .iter()
            .any(|capability| capability.name == name && capability.value.contains(value))
    }
}

pub fn observe(azure: &Azure<'_>, observed: &mut Observed) -> Result<()> {
    for (resource, vm) in azure.owned_items::<Vm>(Kind::Instance, &azure.host_names(), observed)? {
        let power = poll("a VM to finish starting or stopping", || {
            let view: InstanceView = azure.get(&format!("{}/instanceView", vm.id))?;
            let power = view
                .statuses
                .iter()
                .find_map(|status| status.code.strip_prefix("PowerState/"))
                .unwrap_or_default();
            Ok((!matches!(power, "starting" | "stopping" | "deallocating"))
                .then(|| power.to_owned()))
        })?;
        let (tags, size) = (
            vm.tags.clone().unwrap_or_default(),
            vm.properties().hardware_profile.vm_size.as_str(),
        );
        let wanted_size = azure
            .spec
            .machine(&resource.name)
            .ok()
            .map(|machine| machine.instance_type);
        observed.resources.push(
            resource
                .ready(power == "running")
                .with(Property::Allocated, (power == "stopped").then_some(true))
                .with(
                    Property::InstanceType,
                    wanted_size
                        .filter(|wanted| wanted.eq_ignore_ascii_case(size))
                        .or(Some(size)),
                )
                .with(Property::Zone, vm.zones.iter().flatten().next())
                .with(Property::Image, tags.image)
                .with(Property::Disks, tags.disks),
        );
    }
    Ok(())
}

fn size<'s>(azure: &'s Azure<'_>, name: &str) -> Result<&'s Size> {
    let sizes = match azure.sizes.get() {
        Some(sizes) => sizes,
        None => {
            let mut url = azure.url(&format!(
                "{}/providers/Microsoft.Compute/skus",
                azure.subscription
            ));
            url.query_pairs_mut()
                .append_pair("$filter", &format!("location eq '{}'", azure.location));
            let sizes = azure.pages(&url)?;
            azure.sizes.get_or_init(|| sizes)
        }
    };
    let size = sizes.iter().find(|size| {
        size.resource_type == "virtualMachines" && size.name.eq_ignore_ascii_case(name)
    });
    size.with_context(|| {
        format!(
            "region {} has no VM size {name}; check `instance_type` and `region`",
            azure.location
        )
    })
}

pub fn check(azure: &Azure<'_>, machine: &Machine<'_>) -> Result<()> {
    let (name, zone) = (machine.instance_type, machine.host.zone.as_ref());
    let size = size(azure, name)?;
    ensure!(
        !size.has("CpuArchitectureType", "Arm64"),
        "VM size {name} is not x86-64; choose one such as Standard_D2s_v5"
    );
    ensure!(
        size.has("HyperVGenerations", "V2"),
        "VM size {name} does not support UEFI; choose one such as Standard_D2s_v5"
    );
    ensure!(
        size.restrictions
            .iter()
            .all(|restriction| restriction.r#type != "Location"),
        "VM size {name} is not available to this subscription in {}; choose another",
        azure.location
    );
    if let Some(zone) = zone {
        ensure!(
            size.location_info
                .iter()
                .any(|info| info.zones.contains(zone))
                && !size
                    .restrictions
                    .iter()
                    .any(|restriction| restriction.restriction_info.zones.contains(zone)),
            "VM size {name} is not available in zone {zone} of {}; set `available_zone` in the subnets, or `not_support_az: true`",
            azure.location
        );
    }
    Ok(())
}

pub fn launch(azure: &Azure<'_>, launch: &Launch<'_>, observed: &Observed) -> Result<String> {
    let (machine, name) = (launch.machine, launch.machine.host.short_name());
    let storage = match size(azure, machine.instance_type)?.has("PremiumIO", "True") {
        true => "Premium_LRS",
        false => "StandardSSD_LRS",
    };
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
    let mut body = json!({
        "location": azure.location,
        "tags": azure.spec.instance_tags(launch),
        "properties": {
            "hardwareProfile": {"vmSize": machine.instance_type},
            "storageProfile": {
                "imageReference": {"id": launch.image.id},
                "osDisk": disk("FromImage", machine.disk_gib, "ReadWrite"),
                "dataDisks": mirror.as_slice(),
            },
            "networkProfile": {"networkInterfaces": [{"id": observed.id(Kind::Interface, name)?}]},
            // Trusted Launch would turn on Secure Boot with Microsoft's keys.
            "securityProfile": {"securityType": "Standard"},
            // For the serial console.
            "diagnosticsProfile": {"bootDiagnostics": {"enabled": true}},
            "userData": BASE64_STANDARD.encode(launch.seed),
        },
    });
    if let Some(zone) = &machine.host.zone {
        body["zones"] = json!([zone]);
    }
    let id = azure.id(Kind::Instance, name);
    azure.operate(&Method::PUT, &id, Some(&body))?;
    Ok(id)
}

pub fn start(azure: &Azure<'_>, id: &str, machine: &Machine<'_>, seed: &str) -> Result<()> {
    let body = json!({"properties": {
        "hardwareProfile": {"vmSize": machine.instance_type},
        "userData": BASE64_STANDARD.encode(seed),
    }});
    azure.operate(&Method::PATCH, id, Some(&body))?;
    azure.post(&format!("{id}/start"))
}
