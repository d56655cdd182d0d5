//! Compute Engine instances.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use hive_inventory::cloud::{GCE_MIRROR_DEVICE, GCE_SEED_KEY};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Gcp;
use super::client::path_of;
use super::naming::valid;
use crate::cloud::api::Launch;
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::{Class, allow, poll};
use crate::cloud::spec::Machine;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Zone {
    instances: Vec<Instance>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Instance {
    name: String,
    self_link: String,
    description: String,
    status: String,
    zone: String,
    machine_type: String,
    metadata: Metadata,
    network_interfaces: Vec<Interface>,
}

#[derive(Deserialize)]
struct Interface {
    #[serde(rename = "networkIP")]
    private_ip: Option<String>,
    #[serde(rename = "accessConfigs", default)]
    access: Vec<AccessConfig>,
}

#[derive(Deserialize)]
struct AccessConfig {
    #[serde(rename = "natIP")]
    public_ip: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Metadata {
    fingerprint: String,
    items: Vec<Entry>,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Entry {
    key: String,
    value: String,
}

#[derive(Deserialize)]
struct MachineType {
    architecture: Option<String>,
}

fn last_segment(link: &str) -> &str {
    link.rsplit('/').next().unwrap_or(link)
}

fn zone<'m>(machine: &Machine<'m>) -> Result<&'m str> {
    machine
        .host
        .zone
        .as_deref()
        .context("the host has no zone; set `available_zone` in its subnet")
}

/// Searches all zones, so that a changed zone does not create a host twice.
pub fn observe(gcp: &Gcp<'_>, observed: &mut Observed) -> Result<()> {
    let url = gcp.url(&gcp.path("aggregated/instances"));
    let instances = poll("instances to finish starting or stopping", || {
        let zones = gcp
            .pages::<BTreeMap<String, Zone>>(&url, &[])?
            .into_iter()
            .flat_map(BTreeMap::into_values);
        let instances: Vec<_> = zones.flat_map(|zone| zone.instances).collect();
        let settled = |i: &Instance| {
            matches!(
                i.status.as_str(),
                "RUNNING" | "REPAIRING" | "TERMINATED" | "STOPPED" | "SUSPENDED"
            )
        };
        Ok(instances
            .iter()
            .all(|i| settled(i) || gcp.owned(&i.description).is_none())
            .then_some(instances))
    })?;
    for instance in instances {
        // A clone has the description of its original, but another name.
        let Some(tags) = gcp
            .owned(&instance.description)
            .filter(|tags| gcp.name(Kind::Instance, &tags.name) == instance.name)
        else {
            if gcp
                .spec
                .stage
                .hosts()
                .iter()
                .any(|host| gcp.name(Kind::Instance, host.short_name()) == instance.name)
            {
                observed.foreign(Kind::Instance, &instance.name);
            }
            continue;
        };
        let zone = last_segment(&instance.zone);
        ensure!(
            is_in_region(gcp, zone),
            "instance {} is in {zone}, outside {}; restore the stage's `region`",
            instance.name,
            gcp.spec.region
        );
        let interface = instance.network_interfaces.first();
        observed.resources.push(
            Resource::new(Kind::Instance, tags.name)
                .id(path_of(&instance.self_link))
                .ready(matches!(instance.status.as_str(), "RUNNING" | "REPAIRING"))
                .with(Property::Zone, Some(zone))
                .with(
                    Property::InstanceType,
                    Some(last_segment(&instance.machine_type)),
                )
                .with(
                    Property::PrivateIp,
                    interface.and_then(|i| i.private_ip.as_ref()),
                )
                .with(
                    Property::PublicIp,
                    interface.and_then(|i| i.access.first()?.public_ip.as_ref()),
                )
                .with(Property::Image, tags.image)
                .with(Property::Disks, tags.disks),
        );
    }
    Ok(())
}

fn is_in_region(gcp: &Gcp<'_>, zone: &str) -> bool {
    zone.rsplit_once('-')
        .is_some_and(|(region, _)| region == gcp.spec.region)
}

/// Every x86-64 machine type supports UEFI.
pub fn check(gcp: &Gcp<'_>, machine: &Machine<'_>) -> Result<()> {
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
    ensure!(
        found.architecture.as_deref() != Some("ARM64"),
        "machine type {name} is not x86-64; choose one such as n2-standard-2"
    );
    Ok(())
}

pub fn launch(gcp: &Gcp<'_>, launch: &Launch<'_>, observed: &Observed) -> Result<String> {
    let (machine, host) = (launch.machine, launch.machine.host);
    let (zone, name) = (zone(machine)?, gcp.name(Kind::Instance, host.short_name()));
    // Unique, because Compute Engine attaches an existing disk of the same name, and later deletes it.
    let disk_name = |role: &str| {
        valid(&format!(
            "{name}-{role}-{:08x}",
            uuid::Uuid::new_v4().as_fields().0
        ))
    };
    let mut disks = vec![json!({
        "boot": true,
        "autoDelete": true,
        "initializeParams": {
            "diskName": disk_name("boot"),
            "sourceImage": launch.image.id,
            "diskSizeGb": machine.disk_gib.to_string(),
            "labels": gcp.labels(),
        },
    })];
    if let Some(gib) = machine.mirror_gib {
        disks.push(json!({
            "deviceName": GCE_MIRROR_DEVICE,
            "autoDelete": true,
            "initializeParams": {
                "diskName": disk_name("mirror"),
                "diskSizeGb": gib.to_string(),
                "labels": gcp.labels(),
            },
        }));
    }
    let mut tags = gcp.tags(host.short_name());
    (tags.image, tags.disks) = (Some(launch.image.name.clone()), Some(machine.disks()));
    let address = observed
        .address(host.short_name())
        .and_then(|address| address.get(Property::PublicIp));
    let address = address.context("the host has no public address")?;
    let body = json!({
        "name": name,
        "description": serde_json::to_string(&tags)?,
        "labels": gcp.labels(),
        "machineType": format!("zones/{zone}/machineTypes/{}", machine.instance_type),
        "disks": disks,
        "networkInterfaces": [{
            "subnetwork": observed.id(Kind::Subnet, &host.subnet)?,
            "networkIP": host.private_ip,
            "accessConfigs": [{"type": "ONE_TO_ONE_NAT", "natIP": address}],
        }],
        "metadata": {"items": [{"key": GCE_SEED_KEY, "value": launch.seed}]},
        "shieldedInstanceConfig": {"enableSecureBoot": false},
    });
    let collection = gcp.path(&format!("zones/{zone}/instances"));
    gcp.operate(&Method::POST, &collection, Some(&body))?;
    Ok(format!("{collection}/{name}"))
}

pub fn start(gcp: &Gcp<'_>, id: &str, machine: &Machine<'_>, seed: &str) -> Result<()> {
    let post = |action: &str, body: Option<serde_json::Value>| {
        gcp.operate(&Method::POST, &format!("{id}/{action}"), body.as_ref())
    };
    let mut instance: Instance = gcp.get(id)?;
    if instance.status == "SUSPENDED" {
        return post("resume", None);
    }
    let seed = Entry {
        key: GCE_SEED_KEY.into(),
        value: seed.into(),
    };
    if !instance.metadata.items.contains(&seed) {
        instance
            .metadata
            .items
            .retain(|entry| entry.key != GCE_SEED_KEY);
        instance.metadata.items.push(seed);
        post(
            "setMetadata",
            Some(serde_json::to_value(&instance.metadata)?),
        )?;
    }
    if last_segment(&instance.machine_type) != machine.instance_type {
        let link = format!(
            "zones/{}/machineTypes/{}",
            last_segment(&instance.zone),
            machine.instance_type
        );
        post("setMachineType", Some(json!({"machineType": link})))?;
    }
    post("start", None)
}
