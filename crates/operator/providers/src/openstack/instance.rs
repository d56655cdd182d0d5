//! Nova servers.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::client::Service::Compute;
use super::client::member;
use super::{Openstack, volumes, zonal};
use crate::cloud::api::Launch;
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::{Class, allow, poll};
use crate::cloud::spec::Machine;
use crate::cloud::tags::Tags;

/// Nova's default quota for the members of a server group.
const MAX_GROUP_MEMBERS: usize = 10;
const CONSOLE_LINES: u32 = 200;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Server {
    id: String,
    name: String,
    status: String,
    metadata: Tags,
    flavor: Flavor,
    fault: Fault,
    #[serde(rename = "OS-EXT-STS:task_state")]
    task: Option<String>,
    #[serde(rename = "OS-EXT-AZ:availability_zone")]
    zone: Option<String>,
    #[serde(rename = "os-extended-volumes:volumes_attached")]
    volumes: Vec<Attached>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Attached {
    id: String,
    delete_on_termination: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Group {
    id: String,
    name: String,
    members: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Flavor {
    id: String,
    pub vcpus: u64,
    pub ram: u64,
    #[serde(alias = "original_name")]
    name: String,
    extra_specs: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Fault {
    message: String,
}

#[derive(Deserialize)]
struct Zone {
    #[serde(rename = "zoneName")]
    name: String,
}

impl Server {
    /// The volumes that hive created, as opposed to those that the operator attached.
    fn own_volumes(&self) -> Vec<String> {
        let own = self
            .volumes
            .iter()
            .filter(|volume| volume.delete_on_termination);
        own.map(|volume| volume.id.clone()).collect()
    }

    fn is_settled(&self) -> bool {
        self.task.is_none() && self.status != "BUILD"
    }
}

pub fn observe(cloud: &Openstack<'_>, observed: &mut Observed) -> Result<()> {
    let spec = cloud.spec;
    let servers = poll("servers to finish their tasks", || {
        let servers: Vec<Server> = cloud.list(Compute, "servers/detail", "")?;
        Ok(servers
            .iter()
            .all(|server| server.is_settled() || !spec.owns(&server.metadata))
            .then_some(servers))
    })?;
    let mut groups: Vec<Group> = cloud.list(Compute, "os-server-groups", "")?;
    groups.retain(|group| group.name == group_name(cloud));
    let resources = groups
        .iter()
        .map(|group| Resource::new(Kind::PlacementGroup, spec.name()).id(&group.id));
    observed.resources.extend(resources);
    let (mut placed, mut ungrouped) = (Vec::new(), Vec::new());
    for server in servers {
        let (own_volumes, tags) = (server.own_volumes(), server.metadata);
        if spec.owns(&tags) && server.name != format!("{}.{}", tags.name, spec.stage.site) {
            observed.copy(&server.id, &tags.name);
        } else if spec.owns(&tags) {
            if joins_group(cloud, &tags.name)
                && groups
                    .iter()
                    .all(|group| !group.members.contains(&server.id))
            {
                ungrouped.push(tags.name.clone());
            }
            placed.push(volumes::Server {
                host: tags.name.clone(),
                zone: server.zone.clone(),
                volumes: own_volumes,
            });
            let has_zone = spec
                .machine(&tags.name)
                .is_ok_and(|machine| explicit_zone(cloud, machine).is_some());
            observed.resources.push(
                Resource::new(Kind::Instance, tags.name)
                    .id(&server.id)
                    .ready(server.status == "ACTIVE")
                    .with(Property::InstanceType, Some(server.flavor.name))
                    .with(
                        Property::Zone,
                        server.zone.filter(|zone| has_zone && !zone.is_empty()),
                    )
                    .with(Property::Image, tags.image)
                    .with(Property::Disks, tags.disks),
            );
        } else if spec
            .stage
            .hosts()
            .iter()
            .any(|host| host.name == server.name)
        {
            observed.foreign(Kind::Instance, &server.name);
        }
    }
    let zones = BTreeSet::from_iter(placed.iter().map(|server| &server.zone));
    if !ungrouped.is_empty() && zones.len() < placed.len() {
        observed.warnings.push(format!(
            "{} may share a hypervisor with another host; only a replaced host joins the stage's anti-affinity group",
            ungrouped.join(", ")
        ));
    }
    volumes::observe(cloud, &placed, observed)
}

/// Server groups have no metadata, so the name identifies the stage's.
fn group_name(cloud: &Openstack<'_>) -> String {
    format!("hive-{}", cloud.spec.name())
}

fn joins_group(cloud: &Openstack<'_>, host: &str) -> bool {
    (cloud.spec.nodes().take(MAX_GROUP_MEMBERS)).any(|node| node.short_name() == host)
}

/// The soft policy also works in a cloud with fewer hypervisors than hosts.
pub fn create_group(cloud: &Openstack<'_>, wanted: &Resource) -> Result<Resource> {
    let body = json!({"server_group": {"name": group_name(cloud), "policy": "soft-anti-affinity"}});
    let group: Group = member(
        &cloud.write(Compute, &Method::POST, "os-server-groups", &body)?,
        "server_group",
    )?;
    Ok(wanted.clone().id(&group.id))
}

pub fn console(cloud: &Openstack<'_>, id: &str) -> Result<String> {
    let body = json!({"os-getConsoleOutput": {"length": CONSOLE_LINES}});
    member(
        &cloud.write(
            Compute,
            &Method::POST,
            &format!("servers/{id}/action"),
            &body,
        )?,
        "output",
    )
}

/// The host's zone, unless it is the inventory's default of `REGION-a` to `REGION-c`, which few clouds have.
fn explicit_zone<'m>(cloud: &Openstack<'_>, machine: &Machine<'m>) -> Option<&'m str> {
    machine.host.zone.as_deref().filter(|zone| {
        !matches!(
            zone.strip_prefix(cloud.spec.region),
            Some("-a" | "-b" | "-c")
        ) || cloud
            .spec
            .stage
            .subnets
            .iter()
            .any(|subnet| subnet.available_zone == machine.host.zone)
    })
}

/// `None` leaves the choice to the scheduler.
fn zone(cloud: &Openstack<'_>, machine: &Machine<'_>) -> Result<Option<String>> {
    let zones: Vec<Zone> = member(
        &cloud.get(Compute, "os-availability-zone")?,
        "availabilityZoneInfo",
    )?;
    let names: Vec<_> = zones.into_iter().map(|zone| zone.name).collect();
    match (
        machine
            .host
            .zone
            .clone()
            .filter(|zone| names.contains(zone)),
        explicit_zone(cloud, machine),
    ) {
        (None, Some(zone)) => bail!(
            "the cloud has no zone {zone}; set `available_zone` in the subnet to one of: {}",
            names.join(", ")
        ),
        (zone, _) => Ok(zone),
    }
}

pub fn flavor(cloud: &Openstack<'_>, name: &str) -> Result<Flavor> {
    let flavors: Vec<Flavor> = cloud.list(Compute, "flavors/detail", "")?;
    let found = flavors.into_iter().find(|flavor| flavor.name == name);
    found.with_context(|| format!("the cloud has no flavor {name}; set `instance_type` to a name from `openstack flavor list`"))
}

pub fn check(cloud: &Openstack<'_>, machine: &Machine<'_>) -> Result<()> {
    let Flavor {
        name, extra_specs, ..
    } = flavor(cloud, machine.instance_type)?;
    let requires = |key: &str| {
        extra_specs
            .get(key)
            .is_some_and(|value| value == "required")
    };
    ensure!(
        !requires("trait:HW_ARCH_AARCH64"),
        "flavor {name} is not x86-64; choose another"
    );
    ensure!(
        !requires("os:secure_boot"),
        "flavor {name} requires Secure Boot with the cloud's keys; choose another"
    );
    volumes::check_service(cloud).context("the hosts' disks need Cinder")?;
    zone(cloud, machine).map(drop)
}

pub fn launch(cloud: &Openstack<'_>, launch: &Launch<'_>, observed: &Observed) -> Result<String> {
    let (machine, host) = (launch.machine, launch.machine.host);
    let mut disks = vec![
        json!({"boot_index": 0, "source_type": "image", "uuid": launch.image.id, "volume_size": machine.disk_gib}),
    ];
    disks.extend(
        machine
            .mirror_gib
            .map(|gib| json!({"boot_index": -1, "source_type": "blank", "volume_size": gib})),
    );
    for disk in &mut disks {
        disk["destination_type"] = "volume".into();
        disk["delete_on_termination"] = true.into();
        let disk_type = cloud.spec.stage.cloud.disk_type.as_ref();
        if let Some(name) = disk_type.or(cloud.spec.options.openstack_volume_type.as_ref()) {
            disk["volume_type"] = json!(name);
        }
    }
    let zone = zone(cloud, machine)?;
    let own_volumes = zonal::create(cloud, host.short_name(), zone.as_deref(), &mut disks)?;
    let mut server = json!({
        "name": host.name,
        "metadata": cloud.spec.instance_tags(launch),
        "flavorRef": flavor(cloud, machine.instance_type)?.id,
        "block_device_mapping_v2": disks,
        "networks": [{"port": observed.id(Kind::Interface, host.short_name())?}],
        "user_data": BASE64_STANDARD.encode(launch.seed),
        "config_drive": true,
    });
    if let Some(zone) = zone {
        server["availability_zone"] = zone.into();
    }
    let mut body = json!({"server": server});
    if joins_group(cloud, host.short_name()) {
        body["os:scheduler_hints"] =
            json!({"group": observed.id(Kind::PlacementGroup, &cloud.spec.name())?});
    }
    let created: Server = member(
        &cloud.write(Compute, &Method::POST, "servers", &body)?,
        "server",
    )?;
    let server = settled(cloud, &created.id)?;
    if server.status == "ERROR" {
        // It never ran, and would block the next attempt.
        let failure = format!("Nova could not build the server: {}", server.fault.message);
        delete(cloud, &server.id).context(failure.clone())?;
        bail!(
            "{failure}; check the quotas and that the flavor supports UEFI, then run the command again"
        );
    }
    own_volumes
        .iter()
        .try_for_each(|id| zonal::mark_used(cloud, id))?;
    Ok(server.id)
}

fn settled(cloud: &Openstack<'_>, id: &str) -> Result<Server> {
    poll(&format!("server {id}"), || {
        let server: Server = member(&cloud.get(Compute, &format!("servers/{id}"))?, "server")?;
        Ok(server.is_settled().then_some(server))
    })
}

fn act(cloud: &Openstack<'_>, id: &str, action: &str, argument: Value) -> Result<Server> {
    cloud.write(
        Compute,
        &Method::POST,
        &format!("servers/{id}/action"),
        &json!({action: argument}),
    )?;
    settled(cloud, id)
}

pub fn start(cloud: &Openstack<'_>, id: &str, machine: &Machine<'_>) -> Result<()> {
    let (mut server, wanted) = (settled(cloud, id)?, machine.instance_type);
    if server.status == "SHUTOFF" && server.flavor.name != wanted {
        server = act(
            cloud,
            id,
            "resize",
            json!({"flavorRef": flavor(cloud, wanted)?.id}),
        )?;
        ensure!(
            server.flavor.name == wanted,
            "Nova did not resize the server to {wanted}; see `openstack server event list {id}`"
        );
    }
    if server.status == "VERIFY_RESIZE" {
        act(cloud, id, "confirmResize", Value::Null)?;
        // Confirming sets no task state.
        server = poll("the resize", || {
            Ok(Some(settled(cloud, id)?).filter(|server| server.status != "VERIFY_RESIZE"))
        })?;
    }
    let action = match server.status.as_str() {
        "SHUTOFF" => "os-start",
        "PAUSED" => "unpause",
        "SUSPENDED" => "resume",
        "SHELVED" | "SHELVED_OFFLOADED" => "unshelve",
        _ => return expect(&server, "ACTIVE"),
    };
    expect(&act(cloud, id, action, Value::Null)?, "ACTIVE")
}

pub fn stop(cloud: &Openstack<'_>, id: &str) -> Result<()> {
    expect(&act(cloud, id, "os-stop", Value::Null)?, "SHUTOFF")
}

fn expect(server: &Server, status: &str) -> Result<()> {
    ensure!(
        server.status == status,
        "the server's status is {}; see `openstack server show {}`, or delete it and its disks with `hive build-infra -D -l {}`",
        server.status,
        server.id,
        server.metadata.name
    );
    Ok(())
}

pub fn delete(cloud: &Openstack<'_>, id: &str) -> Result<()> {
    let own_volumes = settled(cloud, id)?.own_volumes();
    cloud.remove(Compute, &format!("servers/{id}"))?;
    let mut remaining = allow(Class::NotFound, settled(cloud, id))?;
    // With deferred deletion, the server would keep its port and volumes.
    if remaining
        .as_ref()
        .is_some_and(|server| server.status == "SOFT_DELETED")
    {
        remaining = allow(Class::NotFound, act(cloud, id, "forceDelete", Value::Null))?;
    }
    remaining.map_or(Ok(()), |server| expect(&server, "DELETED"))?;
    volumes::expect_deleted(cloud, &own_volumes)
}
