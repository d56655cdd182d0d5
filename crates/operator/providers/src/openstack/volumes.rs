//! The Cinder volumes that Nova creates with a server.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use super::Openstack;
use super::client::Service::Volume as Cinder;
use super::client::member;
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::{Class, allow, poll};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Volume {
    id: String,
    status: String,
    size: u64,
    /// `true` or `false`.
    bootable: String,
    volume_type: Option<String>,
    availability_zone: Option<String>,
}

/// Where a host runs, and its volumes.
pub struct Server {
    pub host: String,
    pub zone: Option<String>,
    pub volumes: Vec<String>,
}

pub fn observe(cloud: &Openstack<'_>, servers: &[Server], observed: &mut Observed) -> Result<()> {
    if servers.is_empty() {
        return Ok(());
    }
    let all = poll("volumes to grow", || {
        let mut all: Vec<Volume> = cloud.list(Cinder, "volumes/detail", "")?;
        all.retain(|volume| {
            servers
                .iter()
                .any(|server| server.volumes.contains(&volume.id))
        });
        Ok(all
            .iter()
            .all(|volume| volume.status != "extending")
            .then_some(all))
    })?;
    let (mut server_zones, mut mirror_zones) = (BTreeSet::new(), BTreeSet::new());
    for server in servers {
        for volume in all
            .iter()
            .filter(|volume| server.volumes.contains(&volume.id))
        {
            let kind = if volume.bootable == "true" {
                Kind::BootDisk
            } else {
                Kind::MirrorDisk
            };
            if kind == Kind::MirrorDisk {
                server_zones.extend(&server.zone);
                mirror_zones.extend(&volume.availability_zone);
            }
            observed.resources.push(
                Resource::new(kind, &server.host)
                    .id(&volume.id)
                    .with(Property::Capacity, Some(volume.size))
                    .with(Property::DiskType, volume.volume_type.as_ref()),
            );
        }
    }
    if let [zone] = Vec::from_iter(mirror_zones)[..]
        && server_zones.len() > 1
    {
        observed.warnings.push(format!(
            "the hosts are in {} zones, but all their replicas are in the storage zone {zone} and fail with it; Nova puts volumes in their server's zone only with `cross_az_attach = false`",
            server_zones.len()
        ));
    }
    Ok(())
}

fn settled(cloud: &Openstack<'_>, id: &str) -> Result<Volume> {
    poll(&format!("volume {id}"), || {
        let volume: Volume = member(&cloud.get(Cinder, &format!("volumes/{id}"))?, "volume")?;
        let is_busy = matches!(
            volume.status.as_str(),
            "extending" | "detaching" | "deleting"
        );
        Ok((!is_busy).then_some(volume))
    })
}

pub fn grow(cloud: &Openstack<'_>, id: &str, gib: u64) -> Result<()> {
    let body = json!({"os-extend": {"new_size": gib}});
    cloud.write(
        Cinder,
        &Method::POST,
        &format!("volumes/{id}/action"),
        &body,
    )?;
    let Volume { size, status, .. } = settled(cloud, id)?;
    ensure!(
        size >= gib,
        "volume {id} did not grow, and is {status}; see `openstack volume message list`"
    );
    Ok(())
}

/// Nova only logs that Cinder refused to delete a volume, as it does for one with a snapshot.
pub fn expect_deleted(cloud: &Openstack<'_>, ids: &[String]) -> Result<()> {
    let mut remaining = Vec::new();
    for id in ids {
        remaining.extend(allow(Class::NotFound, settled(cloud, id))?.map(|volume| volume.id));
    }
    ensure!(
        remaining.is_empty(),
        "the server is deleted, but volumes with its keys and data remain; delete them and their snapshots with `openstack volume delete --purge {}`, then run the command again",
        remaining.join(" ")
    );
    Ok(())
}
