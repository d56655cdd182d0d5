//! Compute Engine instances.

use anyhow::{Context, Result, ensure};
use hive_inventory::architecture::Architecture;
use hive_inventory::cloud::GCE_SEED_KEY;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::client::{last_segment, path_of};
use super::{Gcp, checks, disks};
use crate::cloud::api::Launch;
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::poll;
use crate::cloud::spec::Machine;

/// A negative start selects the end of the log.
const CONSOLE_START: &str = "-16384";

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
    disks: Vec<disks::Attached>,
    deletion_protection: bool,
}

#[derive(Deserialize)]
struct Interface {
    #[serde(default)]
    network: String,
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

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Entry {
    key: String,
    value: String,
}

pub fn zone<'m>(machine: &Machine<'m>) -> Result<&'m str> {
    machine
        .host
        .zone
        .as_deref()
        .context("the host has no zone; set `available_zone` in its subnet")
}

/// Searches all zones, so that a changed zone does not create a host twice.
pub fn observe(gcp: &Gcp<'_>, observed: &mut Observed) -> Result<()> {
    let (instances, unreachable) = poll("instances to finish starting or stopping", || {
        let (instances, unreachable) = gcp.aggregated::<Instance>("instances")?;
        let settled = |i: &Instance| {
            matches!(
                i.status.as_str(),
                "RUNNING" | "REPAIRING" | "TERMINATED" | "STOPPED" | "SUSPENDED"
            )
        };
        Ok(instances
            .iter()
            .all(|i| settled(i) || gcp.owned(&i.description).is_none())
            .then_some((instances, unreachable)))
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
            if let Some(tags) = gcp.owned(&instance.description) {
                observed.copy(&instance.name, &tags.name);
            }
            let network = gcp.name(Kind::Network, "");
            if (instance.network_interfaces.iter()).any(|i| last_segment(&i.network) == network) {
                (observed.dependents).push((Kind::Network, format!("instance {}", instance.name)));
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
        let machine_type = last_segment(&instance.machine_type);
        let is_fixed = (gcp.spec.machine(&tags.name))
            .is_ok_and(|machine| !disks::fit(&tags, machine_type, machine.instance_type));
        disks::observe(&instance.disks, &tags, machine_type, observed);
        observed.resources.push(
            Resource::new(Kind::Instance, tags.name)
                .id(path_of(&instance.self_link))
                .marked(Property::FixedType, is_fixed)
                .marked(
                    Property::Seed,
                    instance
                        .metadata
                        .items
                        .iter()
                        .any(|entry| entry.key == GCE_SEED_KEY),
                )
                // Protection that the operator turned on for an older host is not hive's to remove.
                .marked(
                    Property::Protected,
                    instance.deletion_protection && tags.disk_type.is_some(),
                )
                .ready(matches!(instance.status.as_str(), "RUNNING" | "REPAIRING"))
                .with(Property::Zone, Some(zone))
                .with(Property::InstanceType, Some(machine_type))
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
    for host in gcp.spec.stage.hosts() {
        let name = host.short_name();
        if observed.find(Kind::Instance, name).is_none()
            && host
                .zone
                .as_ref()
                .is_some_and(|zone| unreachable.contains(zone))
        {
            observed.unknown_hosts.push(name.to_owned());
        }
    }
    Ok(())
}

pub fn is_in_region(gcp: &Gcp<'_>, zone: &str) -> bool {
    zone.rsplit_once('-')
        .is_some_and(|(region, _)| region == gcp.spec.region)
}

pub fn launch(gcp: &Gcp<'_>, launch: &Launch<'_>, observed: &Observed) -> Result<String> {
    let (machine, host) = (launch.machine, launch.machine.host);
    let (zone, name) = (zone(machine)?, gcp.name(Kind::Instance, host.short_name()));
    let mut tags = gcp.tags(host.short_name());
    (tags.image, tags.disks) = (Some(launch.image.name.clone()), Some(machine.disks()));
    tags.disk_type = Some(disks::disk_type(gcp, machine).to_owned());
    let mut access = Vec::new();
    if machine.is_public {
        let address = observed.address(host.short_name());
        let address = address.context("the host has no public address")?;
        access.push(json!({
            "type": "ONE_TO_ONE_NAT",
            "natIP": address.get(Property::PublicIp),
            "networkTier": address.get(Property::Tier).unwrap_or("PREMIUM"),
        }));
    }
    let mut body = json!({
        "name": name,
        "description": serde_json::to_string(&tags)?,
        "labels": gcp.labels(),
        "machineType": format!("zones/{zone}/machineTypes/{}", machine.instance_type),
        "disks": disks::requests(gcp, launch, &name, zone),
        // Deleting it deletes its replicas.
        "deletionProtection": true,
        "networkInterfaces": [{
            "subnetwork": observed.id(Kind::Subnet, &host.subnet)?,
            "networkIP": host.private_ip,
            "accessConfigs": access,
        }],
        "metadata": {"items": [{"key": GCE_SEED_KEY, "value": launch.seed}]},
        "shieldedInstanceConfig": {"enableSecureBoot": false},
    });
    if let Some(tag) = gcp.network_tag() {
        body["tags"] = json!({"items": [tag]});
    }
    if gcp.spec.architecture() == Architecture::Arm64 {
        body["networkInterfaces"][0]["nicType"] = json!("GVNIC");
    }
    // Such instances cannot migrate.
    if !checks::machine_type(gcp, machine)?.accelerators.is_empty() {
        body["scheduling"] = json!({"onHostMaintenance": "TERMINATE"});
    }
    let collection = gcp.path(&format!("zones/{zone}/instances"));
    gcp.operate(&Method::POST, &collection, Some(&body))?;
    Ok(format!("{collection}/{name}"))
}

pub fn set_seed(gcp: &Gcp<'_>, id: &str, seed: Option<&str>) -> Result<()> {
    let mut metadata = gcp.get::<Instance>(id)?.metadata;
    let present = metadata
        .items
        .iter()
        .find(|entry| entry.key == GCE_SEED_KEY);
    if present.map(|entry| entry.value.as_str()) == seed {
        return Ok(());
    }
    metadata.items.retain(|entry| entry.key != GCE_SEED_KEY);
    metadata.items.extend(seed.map(|seed| Entry {
        key: GCE_SEED_KEY.into(),
        value: seed.into(),
    }));
    let body = serde_json::to_value(&metadata)?;
    gcp.operate(&Method::POST, &format!("{id}/setMetadata"), Some(&body))
}

pub fn console(gcp: &Gcp<'_>, id: &str) -> Result<String> {
    let log: serde_json::Value = gcp.get(&format!("{id}/serialPort?start={CONSOLE_START}"))?;
    Ok(log["contents"].as_str().unwrap_or_default().to_owned())
}

pub fn delete(gcp: &Gcp<'_>, instance: &Resource) -> Result<()> {
    if instance.has(Property::Protected) {
        let path = format!(
            "{}/setDeletionProtection?deletionProtection=false",
            instance.id
        );
        gcp.operate(&Method::POST, &path, None)?;
    }
    gcp.operate(&Method::DELETE, &instance.id, None)
}

pub fn start(
    gcp: &Gcp<'_>,
    resource: &Resource,
    machine: &Machine<'_>,
    seed: Option<&str>,
) -> Result<()> {
    let id = &resource.id;
    let post = |action: &str, body: Option<serde_json::Value>| {
        gcp.operate(&Method::POST, &format!("{id}/{action}"), body.as_ref())
    };
    let instance: Instance = gcp.get(id)?;
    if instance.status == "SUSPENDED" {
        return post("resume", None);
    }
    ensure!(
        !resource.has(Property::FixedType),
        "machine type {} does not support the host's disks; restore `instance_type`, or erase and replace the host with `hive build-infra -D -l {}`",
        machine.instance_type,
        resource.name
    );
    set_seed(gcp, id, seed)?;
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
