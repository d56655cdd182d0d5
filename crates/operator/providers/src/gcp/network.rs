//! The VPC network, subnets, firewall rules and static addresses.

use anyhow::{Result, bail};
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Gcp;
use super::client::{last_segment, path_of};
use super::naming::valid;
use crate::cloud::firewall::Source;
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::poll;

/// The fields that hive reads of any of these resources.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Item {
    name: String,
    self_link: String,
    description: String,
    status: String,
    ip_cidr_range: Option<String>,
    address: Option<String>,
    users: Vec<String>,
    network: String,
    network_tier: Option<String>,
}

fn collection(gcp: &Gcp<'_>, kind: Kind) -> Result<String> {
    Ok(gcp.path(&match kind {
        Kind::Network => "global/networks".to_owned(),
        Kind::Rule => "global/firewalls".to_owned(),
        Kind::Subnet => format!("regions/{}/subnetworks", gcp.spec.region),
        Kind::Address | Kind::BalancerAddress => format!("regions/{}/addresses", gcp.spec.region),
        _ => bail!("{kind} is not a Compute Engine network resource"),
    }))
}

/// Call after the instances have been observed.
pub fn observe(gcp: &Gcp<'_>, observed: &mut Observed) -> Result<()> {
    let wanted = gcp.spec.resources();
    let (network, borrowed) = (gcp.name(Kind::Network, ""), gcp.spec.borrowed_network());
    let (mut borrowed_id, mut subnets) = (None, Vec::new());
    for kind in [Kind::Network, Kind::Subnet, Kind::Rule, Kind::Address] {
        let items = poll("an address to be reserved", || {
            let items: Vec<_> = gcp
                .pages::<Vec<Item>>(&gcp.url(&collection(gcp, kind)?), &[])?
                .into_iter()
                .flatten()
                .collect();
            let busy = items
                .iter()
                .any(|item| item.status == "RESERVING" && gcp.owned(&item.description).is_some());
            Ok((!busy).then_some(items))
        })?;
        for item in items {
            let reserved = gcp
                .spec
                .reserved_for(item.address.as_deref())
                .map(|machine| machine.host.short_name());
            let available = |host: &&str| {
                item.users.iter().all(|user| {
                    observed
                        .id(Kind::Instance, host)
                        .is_ok_and(|id| id == path_of(user))
                })
            };
            let resource = match (reserved.filter(available), gcp.owned(&item.description)) {
                (Some(host), _) => Resource::new(Kind::ReservedAddress, host),
                (None, Some(tags)) if kind == Kind::Address && tags.name == gcp.spec.name() => {
                    Resource::new(Kind::BalancerAddress, tags.name)
                }
                (None, Some(tags)) => Resource::new(kind, tags.name),
                (None, None) => {
                    let (id, is_inside) = (
                        path_of(&item.self_link),
                        last_segment(&item.network) == network,
                    );
                    if kind == Kind::Network && borrowed == Some(&item.name) {
                        borrowed_id = Some(id.to_owned());
                    } else if kind == Kind::Subnet && borrowed.is_some() {
                        let subnet = Resource::new(kind, "")
                            .id(id)
                            .with(Property::Cidr, item.ip_cidr_range);
                        subnets.extend(is_inside.then_some(subnet));
                    } else if wanted
                        .iter()
                        .any(|w| w.kind == kind && gcp.name(kind, &w.name) == item.name)
                    {
                        observed.foreign(kind, &item.name);
                    } else if kind == Kind::Network
                        && item.name == valid(&gcp.spec.legacy_network())
                    {
                        observed.legacy_network(&item.name);
                    } else if is_inside {
                        observed
                            .dependents
                            .push((Kind::Network, format!("{kind} {}", item.name)));
                    }
                    continue;
                }
            };
            observed.resources.push(
                resource
                    .id(path_of(&item.self_link))
                    .with(Property::Cidr, item.ip_cidr_range)
                    .with(Property::Tier, item.network_tier)
                    .with(Property::PublicIp, item.address),
            );
        }
    }
    if borrowed.is_some() {
        gcp.spec.borrow(borrowed_id.as_deref(), &subnets, observed);
    }
    Ok(())
}

pub fn create(gcp: &Gcp<'_>, wanted: &Resource, observed: &Observed) -> Result<Resource> {
    let collection = collection(gcp, wanted.kind)?;
    let network = || observed.id(Kind::Network, &gcp.spec.name());
    let body = match wanted.kind {
        Kind::Network => json!({"autoCreateSubnetworks": false, "mtu": 1500}),
        Kind::Subnet => json!({"network": network()?, "ipCidrRange": wanted.get(Property::Cidr)}),
        Kind::Rule => {
            let rule = gcp.spec.rule(&wanted.name)?;
            let Source::Network(source) = rule.source else {
                bail!("Compute Engine has no security groups");
            };
            let allowed =
                json!({"IPProtocol": rule.protocol, "ports": rule.port_range().as_slice()});
            let mut body = json!({"network": network()?, "direction": "INGRESS", "sourceRanges": [source.to_string()], "allowed": [allowed]});
            if let Some(tag) = gcp.network_tag() {
                body["targetTags"] = json!([tag]);
            }
            body
        }
        _ => json!({"addressType": "EXTERNAL"}),
    };
    let created = insert(gcp, &collection, wanted, body)?;
    if !matches!(wanted.kind, Kind::Address | Kind::BalancerAddress) {
        return Ok(created);
    }
    let item: Item = gcp.get(&created.id)?;
    Ok(created
        .with(Property::PublicIp, item.address)
        .with(Property::Tier, item.network_tier))
}

/// Creates a resource with its name and tags.
pub fn insert(
    gcp: &Gcp<'_>,
    collection: &str,
    wanted: &Resource,
    mut body: Value,
) -> Result<Resource> {
    let name = gcp.name(wanted.kind, &wanted.name);
    let created = wanted.clone().id(&format!("{collection}/{name}"));
    body["name"] = name.into();
    body["description"] = serde_json::to_string(&gcp.tags(&wanted.name))?.into();
    gcp.operate(&Method::POST, collection, Some(&body))?;
    Ok(created)
}
