//! Filestore.

use anyhow::{Context, Result, ensure};
use ipnet::Ipv4Net;
use serde::Deserialize;
use serde_json::json;

use super::Gcp;
use super::naming::valid;
use crate::cloud::nfs::{NfsExport, NfsService};
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::{ApiError, Class, poll};
use crate::cloud::tagging::TagMap;

const SHARE: &str = "filestore_root";
const DEFAULT_TIER: &str = "ENTERPRISE";
/// The smallest sizes.
const DEFAULT_CAPACITY_GIB: u64 = 1024;
const BASIC_SSD_CAPACITY_GIB: u64 = 2560;
const MOUNT_OPTIONS: &str =
    "hard,timeo=600,retrans=3,rsize=1048576,wsize=1048576,resvport,async,nolock";
/// A value of `google.rpc.Code`.
const RESOURCE_EXHAUSTED: i32 = 8;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Instance {
    name: String,
    description: String,
    state: String,
    tier: Option<String>,
    networks: Vec<Network>,
    file_shares: Vec<Share>,
    labels: TagMap,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Network {
    ip_addresses: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Share {
    capacity_gb: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Operation {
    name: String,
    done: bool,
    error: Option<Status>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    code: i32,
    message: String,
}

fn url(gcp: &Gcp<'_>, path: &str) -> String {
    format!("{}/v1/{path}", gcp.filestore)
}

fn collection(gcp: &Gcp<'_>, location: &str) -> String {
    gcp.path(&format!("locations/{location}/instances"))
}

fn tier<'a>(gcp: &Gcp<'a>) -> &'a str {
    gcp.spec
        .stage
        .cloud
        .filestore_tier
        .as_deref()
        .unwrap_or(DEFAULT_TIER)
}

/// The start of `filestore_cidr`, in the one size that the tier accepts.
pub fn range(gcp: &Gcp<'_>) -> Result<Option<Ipv4Net>> {
    let stage = gcp.spec.stage;
    let Some(whole) = stage.filestore_cidr else {
        return Ok(None);
    };
    let range = Ipv4Net::new(
        whole.network(),
        if stage.cloud.has_basic_filestore() {
            29
        } else {
            26
        },
    )?;
    for subnet in &stage.subnets {
        ensure!(
            !subnet.cidr.contains(&range) && !range.contains(&subnet.cidr),
            "`filestore_cidr` {whole} overlaps the subnet {}; choose an unused range",
            subnet.cidr
        );
    }
    Ok(Some(range))
}

fn name(gcp: &Gcp<'_>) -> String {
    valid(&format!("filestore-{}", gcp.spec.name()))
}

impl NfsService for Gcp<'_> {
    fn wanted(&self) -> Vec<Resource> {
        let capacity = self
            .spec
            .options
            .gcp_capacity_gb
            .unwrap_or(match tier(self) {
                "BASIC_SSD" => BASIC_SSD_CAPACITY_GIB,
                _ => DEFAULT_CAPACITY_GIB,
            });
        vec![
            Resource::new(Kind::NfsServer, self.spec.name())
                .with(Property::Capacity, Some(capacity))
                .with(
                    Property::DiskType,
                    self.spec.stage.cloud.filestore_tier.as_ref(),
                ),
        ]
    }

    fn list(&self, observed: &mut Observed) -> Result<()> {
        let suffix = format!("/{}", name(self));
        let found = poll("Filestore", || {
            // In all locations, because the tier decides between the region and a zone.
            let pages = self.pages::<Vec<Instance>>(&url(self, &collection(self, "-")), &[])?;
            let found = pages
                .into_iter()
                .flatten()
                .find(|instance| instance.name.ends_with(&suffix));
            let is_busy = found
                .iter()
                .any(|instance| matches!(instance.state.as_str(), "CREATING" | "DELETING"));
            Ok((!is_busy).then_some(found))
        })?;
        match found {
            Some(instance) if self.owned(&instance.description).is_some() => {
                observed.resources.push(
                    Resource::new(Kind::NfsServer, self.spec.name())
                        .id(&instance.name)
                        .ready(instance.state != "ERROR")
                        .with(Property::DiskType, instance.tier.as_ref())
                        .with(
                            Property::Capacity,
                            instance.file_shares.first().map(|share| &share.capacity_gb),
                        )
                        .with(
                            Property::Endpoint,
                            instance
                                .networks
                                .iter()
                                .find_map(|network| network.ip_addresses.first()),
                        ),
                )
            }
            Some(instance) => observed.foreign(Kind::NfsServer, &instance.name),
            None => {}
        }
        Ok(())
    }

    fn export(&self, endpoint: &str, volume: &str) -> NfsExport {
        NfsExport {
            server: endpoint.to_owned(),
            path: format!("/{SHARE}"),
            directory: Some(volume.to_owned()),
            options: self
                .spec
                .options
                .gcp_nfs_options
                .as_deref()
                .unwrap_or(MOUNT_OPTIONS)
                .to_owned(),
        }
    }
}

pub fn create(gcp: &Gcp<'_>, wanted: &Resource) -> Result<Resource> {
    let mut network = json!({"network": gcp.name(Kind::Network, ""), "modes": ["MODE_IPV4"]});
    if let Some(range) = range(gcp)? {
        network["reservedIpRange"] = range.to_string().into();
    }
    let body = json!({
        "description": serde_json::to_string(&gcp.tags(&wanted.name))?,
        "labels": gcp.labels(),
        "tier": tier(gcp),
        "fileShares": [{"name": SHARE, "capacityGb": wanted.get(Property::Capacity)}],
        "networks": [network],
    });
    let location = match gcp.spec.stage.cloud.has_basic_filestore() {
        true => (gcp.spec.nodes().find_map(|host| host.zone.as_deref()))
            .context("the stage has no zone")?,
        false => gcp.spec.region,
    };
    let (collection, name) = (collection(gcp, location), name(gcp));
    wait(
        gcp,
        &gcp.send(|http| {
            Ok(http
                .post(url(gcp, &collection))
                .query(&[("instanceId", &name)])
                .json(&body))
        })?,
    )?;
    Ok(wanted.clone().id(&format!("{collection}/{name}")))
}

pub fn labels(gcp: &Gcp<'_>, id: &str) -> Result<TagMap> {
    Ok(gcp
        .send::<Instance>(|http| Ok(http.get(url(gcp, id))))?
        .labels)
}

pub fn set_labels(gcp: &Gcp<'_>, id: &str, labels: &TagMap) -> Result<()> {
    let (mask, body) = ([("updateMask", "labels")], json!({"labels": labels}));
    wait(
        gcp,
        &gcp.send(|http| Ok(http.patch(url(gcp, id)).query(&mask).json(&body)))?,
    )
}

pub fn delete(gcp: &Gcp<'_>, id: &str) -> Result<()> {
    wait(gcp, &gcp.send(|http| Ok(http.delete(url(gcp, id))))?)
}

fn wait(gcp: &Gcp<'_>, started: &Operation) -> Result<()> {
    poll("Filestore", || {
        let operation: Operation = gcp.send(|http| Ok(http.get(url(gcp, &started.name))))?;
        let Some(Status { code, message }) = operation.error else {
            return Ok(operation.done.then_some(()));
        };
        let class = if code == RESOURCE_EXHAUSTED {
            Class::Quota
        } else {
            Class::Invalid
        };
        Err(ApiError {
            operation: operation.name,
            class,
            message,
        }
        .into())
    })
}
