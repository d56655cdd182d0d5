//! The Cinder volumes of servers.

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
use crate::cloud::tags::Tags;

/// In the metadata of a volume that hive created, until its server exists. The value identifies the request.
pub const UNUSED: &str = "hive-unused";

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Volume {
    pub id: String,
    pub status: String,
    pub metadata: Tags,
    size: u64,
    /// `true` or `false`.
    bootable: String,
    volume_type: Option<String>,
    availability_zone: Option<String>,
    snapshot_id: Option<String>,
    source_volid: Option<String>,
}

impl Volume {
    /// Whether hive created it for a server that was never launched. A copy has the metadata of its source.
    pub fn is_unused(&self, cloud: &Openstack<'_>) -> bool {
        cloud.spec.owns(&self.metadata)
            && self.metadata.other.contains_key(UNUSED)
            && matches!(self.status.as_str(), "available" | "error")
            && self.snapshot_id.is_none()
            && self.source_volid.is_none()
    }

    fn is_busy(&self) -> bool {
        matches!(
            self.status.as_str(),
            "creating" | "downloading" | "extending" | "detaching" | "deleting"
        )
    }
}

/// The stage's volumes and those of `servers`, once their tasks have finished.
pub fn list(cloud: &Openstack<'_>, servers: &[Server]) -> Result<Vec<Volume>> {
    poll("volumes to finish their tasks", || {
        let mut all: Vec<Volume> = cloud.list(Cinder, "volumes/detail", "")?;
        all.retain(|volume| {
            cloud.spec.owns(&volume.metadata)
                || servers
                    .iter()
                    .any(|server| server.volumes.contains(&volume.id))
        });
        Ok((!all.iter().any(Volume::is_busy)).then_some(all))
    })
}

/// Fails if the cloud has no Cinder.
pub fn check_service(cloud: &Openstack<'_>) -> Result<()> {
    let endpoint = |service| cloud.session.endpoint(&cloud.config, service);
    endpoint("volumev3")
        .or_else(|_| endpoint("block-storage"))
        .map(drop)
}

/// Where a host runs, and its volumes.
pub struct Server {
    pub host: String,
    pub zone: Option<String>,
    pub volumes: Vec<String>,
}

pub fn observe(cloud: &Openstack<'_>, servers: &[Server], observed: &mut Observed) -> Result<()> {
    if servers.is_empty() && check_service(cloud).is_err() {
        return Ok(());
    }
    let all = list(cloud, servers)?;
    let unused = all.iter().filter(|volume| volume.is_unused(cloud));
    (observed.resources).extend(
        unused.map(|volume| Resource::new(Kind::UnusedDisk, &volume.metadata.name).id(&volume.id)),
    );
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
                    .ready(!volume.metadata.other.contains_key(UNUSED))
                    .with(Property::Capacity, Some(volume.size))
                    .with(Property::DiskType, volume.volume_type.as_ref()),
            );
        }
    }
    if let [zone] = Vec::from_iter(mirror_zones)[..]
        && server_zones.len() > 1
    {
        observed.warnings.push(format!(
            "the hosts are in {} zones, but all their replicas are in the storage zone {zone} and fail with it; a new or replaced host gets its volumes in its own zone only if Cinder has a zone of that name",
            server_zones.len()
        ));
    }
    Ok(())
}

pub fn settled(cloud: &Openstack<'_>, id: &str) -> Result<Volume> {
    poll(&format!("volume {id}"), || {
        let volume: Volume = member(&cloud.get(Cinder, &format!("volumes/{id}"))?, "volume")?;
        Ok((!volume.is_busy()).then_some(volume))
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

pub fn delete(cloud: &Openstack<'_>, id: &str) -> Result<()> {
    cloud.remove(Cinder, &format!("volumes/{id}"))?;
    let remaining = allow(Class::NotFound, settled(cloud, id))?;
    ensure!(
        remaining.is_none(),
        "volume {id} was not deleted; see `openstack volume message list`"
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
