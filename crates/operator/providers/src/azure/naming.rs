//! Resource names and ownership.

use anyhow::{Result, ensure};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::Azure;
use crate::cloud::resource::{Kind, Observed, Resource};
use crate::cloud::retry::{Class, allow, poll};
use crate::cloud::tags::{Tags, fingerprint};

/// The image definition in the stage's gallery.
pub const DEFINITION: &str = "images/hive";

/// Any resource, with the properties `P`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Item<P: Default = NoProperties> {
    pub id: String,
    pub name: String,
    pub location: String,
    pub tags: Option<Tags>,
    pub zones: Option<Vec<String>>,
    pub sku: Option<Sku>,
    properties: Properties<P>,
}

#[derive(Deserialize)]
pub struct Sku {
    pub name: String,
}

#[derive(Default, Deserialize)]
pub struct NoProperties {}

#[derive(Default, Deserialize)]
struct Properties<P> {
    #[serde(default, rename = "provisioningState")]
    state: String,
    #[serde(flatten)]
    specific: P,
}

impl<P: Default> Item<P> {
    pub fn properties(&self) -> &P {
        &self.properties.specific
    }

    pub fn resource(&self, kind: Kind, name: &str) -> Resource {
        let failed = matches!(self.properties.state.as_str(), "Failed" | "Canceled");
        Resource::new(kind, name).id(&self.id).ready(!failed)
    }

    fn is_changing(&self) -> bool {
        matches!(
            self.properties.state.as_str(),
            "Creating" | "Updating" | "Deleting" | "ResolvingDNS"
        )
    }
}

impl Azure<'_> {
    pub(super) fn group_name(&self) -> String {
        match (
            &self.spec.options.azure_resource_group,
            self.spec.stage.prepared_resource_group,
        ) {
            (Some(name), _) => name.clone(),
            (None, true) => self.spec.stage.site.clone(),
            (None, false) => self.spec.name(),
        }
    }

    pub(super) fn group_id(&self, name: &str) -> String {
        format!("{}/resourceGroups/{name}", self.subscription)
    }

    /// Storage account names are global, and have at most 24 letters and digits.
    pub(super) fn storage_account(&self) -> String {
        let owner = format!("{}/{}", self.group_id(&self.group_name()), self.spec.name());
        format!("hive{}", fingerprint(&owner.to_lowercase()))
    }

    /// The ID that a resource of the stage has. Those of hosts are named as hive-builder names them.
    pub(super) fn id(&self, kind: Kind, name: &str) -> String {
        let (group, stage) = (self.group_id(&self.group_name()), self.spec.name());
        let top = |collection: &str, name: &str| {
            format!("{group}/providers/Microsoft.{collection}/{}", valid(name))
        };
        match kind {
            Kind::Gallery => top("Compute/galleries", &valid(&stage).replace('-', "_")),
            Kind::UploadDisk => top("Compute/disks", &format!("upload-{stage}-{name}")),
            Kind::Image => format!(
                "{}/{DEFINITION}/versions/{}",
                self.id(Kind::Gallery, ""),
                version(name)
            ),
            Kind::Network => top("Network/virtualNetworks", &self.spec.network),
            Kind::Subnet => format!("{}/subnets/{}", self.id(Kind::Network, ""), valid(name)),
            Kind::SecurityGroup => top("Network/networkSecurityGroups", &format!("sg_{stage}")),
            Kind::Rule => format!(
                "{}/securityRules/hive-{}",
                self.id(Kind::SecurityGroup, ""),
                fingerprint(name)
            ),
            Kind::NfsServer => top("Storage/storageAccounts", &self.storage_account()),
            Kind::Address => top("Network/publicIPAddresses", &format!("gip-{name}")),
            Kind::Interface => top("Network/networkInterfaces", &format!("{name}-primary")),
            Kind::Instance => top("Compute/virtualMachines", name),
            Kind::PlacementGroup => top("Compute/availabilitySets", &stage),
            Kind::BalancerAddress => top("Network/publicIPAddresses", &format!("lb-{stage}")),
            Kind::Balancer => top("Network/loadBalancers", &format!("lb-{stage}")),
            _ => unreachable!("Azure has no {kind} in a resource group"),
        }
    }

    /// Whether `id` is that of the stage's resource. Azure does not preserve the case of IDs.
    pub(super) fn is(&self, id: &str, kind: Kind, name: &str) -> bool {
        self.id(kind, name).eq_ignore_ascii_case(id)
    }

    pub(super) fn owned<'i, P: Default>(&self, item: &'i Item<P>) -> Option<&'i Tags> {
        item.tags.as_ref().filter(|tags| self.spec.owns(tags))
    }

    /// Lists a type of resource, once the operations of an interrupted run have finished.
    pub(super) fn items<P: Default + DeserializeOwned>(&self, kind: Kind) -> Result<Vec<Item<P>>> {
        let id = self.id(kind, "");
        let collection = id.rsplit_once('/').unwrap_or_default().0;
        poll(collection, || {
            let items: Vec<Item<P>> = self.pages(&self.url(collection))?;
            let is_busy = items
                .iter()
                .any(|item| item.is_changing() && self.owned(item).is_some());
            Ok((!is_busy).then_some(items))
        })
    }

    /// Lists the stage's resources of a type. Others that have a name in `wanted` are conflicts.
    pub(super) fn owned_items<P: Default + DeserializeOwned>(
        &self,
        kind: Kind,
        wanted: &[&str],
        observed: &mut Observed,
    ) -> Result<Vec<(Resource, Item<P>)>> {
        let mut found = Vec::new();
        for item in self.items::<P>(kind)? {
            match self.owned(&item) {
                // A copy has the tags of its original, but another name.
                Some(tags) if self.is(&item.id, kind, &tags.name) => {
                    ensure!(
                        item.location
                            .replace(' ', "")
                            .eq_ignore_ascii_case(&self.location),
                        "{kind} {} is in {}; restore the stage's `region`",
                        item.name,
                        item.location
                    );
                    found.push((item.resource(kind, &tags.name), item));
                }
                Some(_) if kind == Kind::Network => observed.conflicts.push(format!(
                    "the stage's network is named {}; restore `hive_vpc_name`",
                    item.name
                )),
                _ if wanted.iter().any(|name| self.is(&item.id, kind, name)) => {
                    observed.foreign(kind, &item.name)
                }
                _ => {}
            }
        }
        Ok(found)
    }

    pub(super) fn host_names(&self) -> Vec<&str> {
        self.spec
            .stage
            .hosts()
            .iter()
            .map(|host| host.short_name())
            .collect()
    }

    /// Reads a resource that a PUT is about to replace, and fails if it is foreign.
    pub(super) fn get_owned<P: Default + DeserializeOwned>(
        &self,
        id: &str,
    ) -> Result<Option<Item<P>>> {
        let item: Option<Item<P>> = allow(Class::NotFound, self.get(id))?;
        ensure!(
            item.iter().all(|item| self.owned(item).is_some()),
            "{id} exists, but hive did not create it for this stage"
        );
        Ok(item)
    }
}

/// At most 64 letters, digits, dots, hyphens and underscores. Distinct names stay distinct.
fn valid(text: &str) -> String {
    let name = text.replace(
        |c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c),
        "",
    );
    match name == text && name.len() <= 64 {
        true => name,
        false => format!("{name:.44}{}", fingerprint(text)),
    }
}

/// A gallery names versions by three 32-bit integers. These hold the 64 bits of the image's name.
fn version(image: &str) -> String {
    let bits = u64::from_str_radix(image, 16).unwrap_or_default();
    format!(
        "{}.{}.{}",
        bits >> 48,
        (bits >> 24) & 0xff_ffff,
        bits & 0xff_ffff
    )
}
