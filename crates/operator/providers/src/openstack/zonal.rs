//! Creates a server's volumes in its zone. By default, Nova would leave the zone to Cinder, which has one default.

use anyhow::{Result, bail};
use reqwest::Method;
use serde_json::{Value, json};

use super::Openstack;
use super::client::Service::Volume as Cinder;
use super::client::member;
use super::volumes::{self, UNUSED, Volume};
use crate::cloud::retry::{Class, allow};
use crate::cloud::tags::fingerprint;

/// Replaces Nova's block device mappings for new volumes with ones for volumes in `zone`. Returns their IDs, which is
/// none if Cinder has no choice of zones. The volumes of an interrupted launch are used or deleted.
pub fn create(
    cloud: &Openstack<'_>,
    host: &str,
    zone: Option<&str>,
    disks: &mut [Value],
) -> Result<Vec<String>> {
    let zones: Vec<Value> = member(
        &cloud.get(Cinder, "os-availability-zone")?,
        "availabilityZoneInfo",
    )?;
    let zone =
        zone.filter(|zone| zones.len() > 1 && zones.iter().any(|other| other["zoneName"] == *zone));
    let mut unused = volumes::list(cloud, &[])?;
    unused.retain(|volume| volume.is_unused(cloud) && volume.metadata.name == host);
    let mut ids = Vec::new();
    if let Some(zone) = zone {
        for disk in disks {
            let id = volume(cloud, host, zone, disk, &mut unused)?;
            *disk = json!({
                "boot_index": disk["boot_index"],
                "source_type": "volume",
                "uuid": id,
                "destination_type": "volume",
                "delete_on_termination": true,
            });
            ids.push(id);
        }
    }
    for volume in unused {
        allow(Class::NotFound, volumes::delete(cloud, &volume.id))?;
    }
    Ok(ids)
}

fn volume(
    cloud: &Openstack<'_>,
    host: &str,
    zone: &str,
    disk: &Value,
    unused: &mut Vec<Volume>,
) -> Result<String> {
    let role = if disk["boot_index"] == 0 {
        "boot"
    } else {
        "mirror"
    };
    let mut request = json!({
        "name": format!("{host}.{}-{role}", cloud.spec.stage.site),
        "size": disk["volume_size"],
        "availability_zone": zone,
    });
    for (nova, cinder) in [("uuid", "imageRef"), ("volume_type", "volume_type")] {
        if let Some(value) = disk.get(nova) {
            request[cinder] = value.clone();
        }
    }
    let identity = Value::from(fingerprint(&request.to_string()));
    let fits = |volume: &Volume| {
        volume.status == "available" && volume.metadata.other.get(UNUSED) == Some(&identity)
    };
    if let Some(index) = unused.iter().position(fits) {
        return Ok(unused.remove(index).id);
    }
    request["metadata"] = json!(cloud.spec.all_tags(host));
    request["metadata"][UNUSED] = identity;
    let body = json!({"volume": request});
    let created: Volume = member(
        &cloud.write(Cinder, &Method::POST, "volumes", &body)?,
        "volume",
    )?;
    let Volume { id, status, .. } = volumes::settled(cloud, &created.id)?;
    if status != "available" {
        volumes::delete(cloud, &id)?;
        bail!(
            "Cinder could not create the {role} volume in zone {zone}; see `openstack volume message list`, check `disk_type`, and run the command again"
        );
    }
    Ok(id)
}

/// From now on the volume may hold data, so hive deletes it only with its server.
pub fn mark_used(cloud: &Openstack<'_>, id: &str) -> Result<()> {
    allow(
        Class::NotFound,
        cloud.remove(Cinder, &format!("volumes/{id}/metadata/{UNUSED}")),
    )
    .map(drop)
}
