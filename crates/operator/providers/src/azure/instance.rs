//! Virtual machines and their availability set.

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};

use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::checks::size;
use super::naming::{Item, NoProperties};
use super::{Azure, disks};
use crate::cloud::api::Launch;
use crate::cloud::http::{class_of_status, exchange};
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::{Class, allow, poll};
use crate::cloud::spec::Machine;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Vm {
    hardware_profile: Hardware,
    storage_profile: disks::Storage,
    availability_set: Option<Item>,
    user_data: Option<String>,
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

pub fn observe(azure: &Azure<'_>, observed: &mut Observed) -> Result<()> {
    // A role for an earlier release does not allow this request. Creating the set then reports it.
    let sets = azure.owned_items::<NoProperties>(Kind::PlacementGroup, &[""], observed);
    (observed.resources).extend(
        allow(Class::Denied, sets)?
            .into_iter()
            .flatten()
            .map(|(set, _)| set),
    );
    let all_disks = azure.items::<disks::Disk>(Kind::UploadDisk)?;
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
        let host = &resource.name;
        if azure.spec.stage.not_support_az
            && vm.zones.is_none()
            && vm.properties().availability_set.is_none()
        {
            observed.warnings.push(format!(
                "instance {host} is in no availability set and may share hardware with another host; only a replaced host joins the set"
            ));
        }
        let storage = &vm.properties().storage_profile;
        (observed.resources).extend(disks::of_vm(
            host,
            storage,
            &all_disks,
            power != "deallocated",
        ));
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

pub fn launch(azure: &Azure<'_>, launch: &Launch<'_>, observed: &Observed) -> Result<String> {
    let (machine, name) = (launch.machine, launch.machine.host.short_name());
    let mut body = json!({
        "location": azure.location,
        "tags": azure.spec.instance_tags(launch),
        "properties": {
            "hardwareProfile": {"vmSize": machine.instance_type},
            "storageProfile": disks::profile(azure, launch)?,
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
    } else {
        body["properties"]["availabilitySet"] =
            json!({"id": observed.id(Kind::PlacementGroup, &azure.spec.name())?});
    }
    let id = azure.id(Kind::Instance, name);
    azure.operate(&Method::PUT, &id, Some(&body))?;
    Ok(id)
}

pub fn create_set(azure: &Azure<'_>, wanted: &Resource) -> Result<Resource> {
    let id = azure.id(Kind::PlacementGroup, "");
    // Some regions have three fault domains, but all have two.
    let properties = json!({"platformFaultDomainCount": 2, "platformUpdateDomainCount": 20});
    azure.get_owned::<NoProperties>(&id)?;
    azure.put(
        &id,
        &wanted.name,
        json!({"sku": {"name": "Aligned"}, "properties": properties}),
    )?;
    Ok(wanted.clone().id(&id))
}

pub fn has_user_data(azure: &Azure<'_>, id: &str) -> Result<bool> {
    let mut url = azure.url(id);
    url.query_pairs_mut().append_pair("$expand", "userData");
    let vm: Item<Vm> = azure.follow(url.as_str())?.json()?;
    Ok((vm.properties().user_data.as_ref()).is_some_and(|text| !text.is_empty()))
}

pub fn console(azure: &Azure<'_>, id: &str) -> Result<String> {
    let links: Value = (azure.operate(
        &Method::POST,
        &format!("{id}/retrieveBootDiagnosticsData"),
        None,
    )?)
    .json()?;
    let url = links["serialConsoleLogBlobUri"].as_str();
    let request = azure.http.get(url.context("boot diagnostics are off")?);
    let log = exchange(request, |reply| {
        reply.error(class_of_status(reply.status), reply.excerpt())
    })?;
    Ok(log.text())
}

pub fn start(azure: &Azure<'_>, id: &str, machine: &Machine<'_>, seed: Option<&str>) -> Result<()> {
    let mut body = json!({"properties": {"hardwareProfile": {"vmSize": machine.instance_type}}});
    if let Some(seed) = seed {
        body["properties"]["userData"] = BASE64_STANDARD.encode(seed).into();
    }
    // Sizes that do not list their controllers have only SCSI.
    let supported = size(azure, machine.instance_type)?
        .value("DiskControllerTypes")
        .unwrap_or("SCSI");
    let vm: Item<Vm> = azure.get(id)?;
    let controller = vm
        .properties()
        .storage_profile
        .disk_controller_type
        .as_deref();
    if !supported.contains(controller.unwrap_or("SCSI")) {
        // Together with the size, the controller can change even if the VM is only powered off.
        let controller = supported.split(',').next().map(str::trim);
        body["properties"]["storageProfile"] = json!({"diskControllerType": controller});
    }
    azure.operate(&Method::PATCH, id, Some(&body))?;
    azure.post(&format!("{id}/start"))
}
