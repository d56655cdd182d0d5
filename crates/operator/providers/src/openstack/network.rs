//! Neutron resources. Their tags are JSON in the description, which the creating request can set.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Openstack;
use super::client::Service::Network;
use super::client::member;
use crate::cloud::firewall::{ALL, Rule, Source};
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::tags::Tags;

/// The fields that hive reads of any of these resources.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Item {
    id: String,
    name: Option<String>,
    description: Option<String>,
    is_default: Option<bool>,
    cidr: Option<String>,
    dns_nameservers: Vec<std::net::IpAddr>,
    security_group_rules: Vec<GroupRule>,
    device_id: String,
    device_owner: String,
    network_id: String,
    fixed_ips: Vec<FixedIp>,
    allowed_address_pairs: BTreeSet<AddressPair>,
    floating_ip_address: Option<String>,
    port_id: Option<String>,
}

#[derive(Deserialize)]
struct FixedIp {
    subnet_id: String,
    ip_address: String,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct AddressPair {
    ip_address: String,
}

#[derive(Deserialize)]
struct GroupRule {
    id: String,
    description: Option<String>,
    direction: String,
    protocol: Option<String>,
    port_range_min: Option<i32>,
    port_range_max: Option<i32>,
    remote_ip_prefix: Option<String>,
}

impl GroupRule {
    /// The name of a rule that hive created, or that equals a wanted one: Neutron rejects duplicates.
    fn name(&self, cloud: &Openstack<'_>) -> Option<String> {
        owned(cloud, &self.description).or_else(|| {
            let source = Source::Network(self.remote_ip_prefix.as_ref()?.parse().ok()?);
            let rule = Rule::new(
                self.protocol.as_deref().unwrap_or(ALL),
                self.port_range_min.zip(self.port_range_max),
                source,
            );
            (self.direction == "ingress" && cloud.spec.rules.contains(&rule))
                .then(|| rule.to_string())
        })
    }
}

/// The member that wraps a resource in requests and responses.
fn key(kind: Kind) -> Result<&'static str> {
    Ok(match kind {
        Kind::Network => "network",
        Kind::Subnet => "subnet",
        Kind::Router => "router",
        Kind::SecurityGroup => "security_group",
        Kind::Rule => "security_group_rule",
        Kind::Address => "floatingip",
        Kind::Interface => "port",
        _ => bail!("{kind} is not a Neutron resource"),
    })
}

fn collection(kind: Kind) -> Result<String> {
    Ok(key(kind)?.replace('_', "-") + "s")
}

/// The resource's name, if it belongs to the stage.
fn owned(cloud: &Openstack<'_>, description: &Option<String>) -> Option<String> {
    let tags: Tags = serde_json::from_str(description.as_ref()?).ok()?;
    cloud.spec.owns(&tags).then_some(tags.name)
}

/// Without the filter, the list includes shared resources and, for an administrator, those of all projects.
fn items(cloud: &Openstack<'_>, kind: Kind) -> Result<Vec<Item>> {
    cloud.list(
        Network,
        &collection(kind)?,
        &format!("project_id={}", cloud.session.project.id),
    )
}

/// Port security drops packets from addresses that the port does not list.
fn address_pairs(cloud: &Openstack<'_>, host: &str) -> BTreeSet<AddressPair> {
    let runs_services = cloud
        .spec
        .stage
        .host(host)
        .is_some_and(|host| host.is_hive());
    let addresses = cloud.spec.virtual_ips.iter().filter(|_| runs_services);
    addresses
        .map(|ip| AddressPair {
            ip_address: ip.to_string(),
        })
        .collect()
}

pub fn observe(cloud: &Openstack<'_>, observed: &mut Observed) -> Result<()> {
    for kind in [
        Kind::Network,
        Kind::Subnet,
        Kind::Router,
        Kind::SecurityGroup,
        Kind::Interface,
    ] {
        for item in items(cloud, kind)? {
            let Some(name) = owned(cloud, &item.description) else {
                observe_untagged(cloud, kind, &item, observed);
                continue;
            };
            let rules = item.security_group_rules.iter();
            observed.resources.extend(rules.filter_map(|rule| {
                Some(Resource::new(Kind::Rule, rule.name(cloud)?).id(&rule.id))
            }));
            let is_current = match (kind, &cloud.spec.options.openstack_nameservers) {
                (Kind::Interface, _) => item.allowed_address_pairs == address_pairs(cloud, &name),
                (Kind::Subnet, Some(servers)) => item.dns_nameservers == *servers,
                _ => true,
            };
            observed.resources.push(
                Resource::new(kind, name)
                    .id(&item.id)
                    .ready(is_current)
                    .with(Property::Cidr, item.cidr)
                    .with(
                        Property::PrivateIp,
                        item.fixed_ips.first().map(|ip| &ip.ip_address),
                    ),
            );
        }
    }
    if let Some(name) = cloud.spec.borrowed_network() {
        observe_borrowed(cloud, name, observed)?;
    }
    observe_addresses(cloud, observed)
}

/// The network may belong to another project.
fn observe_borrowed(cloud: &Openstack<'_>, name: &str, observed: &mut Observed) -> Result<()> {
    let mut networks: Vec<Item> = cloud.list(Network, "networks", "admin_state_up=true")?;
    networks.retain(|network| network.id == name || network.name.as_deref() == Some(name));
    if networks.len() > 1 {
        (observed.mismatches).push(format!("several networks are named {name}; write the ID"));
    }
    let id = networks.first().map(|network| network.id.as_str());
    let mut subnets = Vec::new();
    if let Some(id) = id {
        let items: Vec<Item> = cloud.list(Network, "subnets", &format!("network_id={id}"))?;
        subnets.extend(items.into_iter().map(|item| {
            Resource::new(Kind::Subnet, "")
                .id(&item.id)
                .with(Property::Cidr, item.cidr)
        }));
    }
    cloud.spec.borrow(id, &subnets, observed);
    Ok(())
}

fn observe_untagged(cloud: &Openstack<'_>, kind: Kind, item: &Item, observed: &mut Observed) {
    let legacy = cloud.spec.legacy_network();
    if kind == Kind::Network && item.name.as_ref() == Some(&legacy) {
        observed.legacy_network(&legacy);
    }
    // Neutron removes its own ports with the network.
    let is_added = kind == Kind::Subnet
        || (kind == Kind::Interface && !item.device_owner.starts_with("network:"));
    if is_added
        && observed
            .all(Kind::Network)
            .any(|network| network.id == item.network_id)
    {
        (observed.dependents).push((Kind::Network, format!("{kind} {}", item.id)));
    }
    if observed
        .all(Kind::Router)
        .any(|router| router.id == item.device_id)
    {
        let subnet = observed
            .all(Kind::Subnet)
            .find(|subnet| item.fixed_ips.iter().any(|ip| ip.subnet_id == subnet.id));
        let port =
            subnet.map(|subnet| Resource::new(Kind::RouterPort, &subnet.name).id(&subnet.id));
        // A distributed router has two ports in a subnet.
        let port = port.filter(|port| !observed.resources.contains(port));
        observed.resources.extend(port);
    }
}

fn observe_addresses(cloud: &Openstack<'_>, observed: &mut Observed) -> Result<()> {
    for item in items(cloud, Kind::Address)? {
        let ip = item.floating_ip_address.as_deref();
        let user = observed
            .all(Kind::Interface)
            .find(|port| item.port_id.as_ref() == Some(&port.id))
            .map(|port| port.name.clone());
        let reserved = cloud
            .spec
            .reserved_for(ip)
            .map(|machine| machine.host.short_name().to_owned());
        let (kind, host) = match (reserved, owned(cloud, &item.description)) {
            (Some(host), _) if item.port_id.is_none() || user.as_ref() == Some(&host) => {
                (Kind::ReservedAddress, host)
            }
            (_, Some(host)) => (Kind::Address, host),
            _ => continue,
        };
        let superseded = kind == Kind::Address
            && cloud
                .spec
                .machine(&host)
                .is_ok_and(|machine| machine.reserved_ip.is_some());
        if user.as_ref() == Some(&host) && !superseded {
            observed
                .resources
                .push(Resource::new(Kind::Association, &host).id(&item.id));
        }
        observed.resources.push(
            Resource::new(kind, host)
                .id(&item.id)
                .with(Property::PublicIp, ip),
        );
    }
    Ok(())
}

/// The ID of the network that provides floating IPs.
pub fn external(cloud: &Openstack<'_>) -> Result<String> {
    let all: Vec<Item> = cloud.list(Network, "networks", "router:external=true")?;
    let candidates =
        all.iter().filter(
            |network| match &cloud.spec.options.openstack_external_network {
                Some(name) => network.id == *name || network.name.as_ref() == Some(name),
                None => all.len() == 1 || network.is_default == Some(true),
            },
        );
    match Vec::from_iter(candidates)[..] {
        [network] => Ok(network.id.clone()),
        _ if all.is_empty() => bail!("the cloud has no external network, which floating IPs need"),
        _ => {
            let names = all.iter().map(|network| {
                format!(
                    "{} ({})",
                    network.name.as_deref().unwrap_or_default(),
                    network.id
                )
            });
            bail!(
                "set `hive_openstack_external_network` to one of: {}",
                Vec::from_iter(names).join(", ")
            )
        }
    }
}

pub fn create(cloud: &Openstack<'_>, wanted: &Resource, observed: &Observed) -> Result<Resource> {
    let (spec, name) = (cloud.spec, wanted.name.as_str());
    let shared = |kind| observed.id(kind, &spec.name());
    let mut body = match wanted.kind {
        Kind::Network => json!({"name": spec.network}),
        Kind::Subnet => {
            // Neutron's DHCP and router ports would otherwise take the hosts' addresses.
            let pool = spec.spare_addresses(name)?;
            json!({
                "name": name,
                "network_id": shared(Kind::Network)?,
                "ip_version": 4,
                "cidr": wanted.get(Property::Cidr),
                "allocation_pools": [{"start": pool.start(), "end": pool.end()}],
                "dns_nameservers": spec.options.openstack_nameservers.as_deref().unwrap_or_default(),
            })
        }
        Kind::Router => {
            json!({"name": name, "external_gateway_info": {"network_id": external(cloud)?}})
        }
        Kind::RouterPort => {
            let subnet = observed.id(Kind::Subnet, name)?;
            return change_router(cloud, "add", subnet, observed)
                .map(|()| wanted.clone().id(subnet));
        }
        Kind::SecurityGroup => json!({"name": name}),
        Kind::Rule => rule(spec.rule(name)?, shared(Kind::SecurityGroup)?)?,
        Kind::Address => json!({"floating_network_id": external(cloud)?}),
        Kind::Interface => {
            let host = spec.machine(name)?.host;
            json!({
                "name": host.name,
                "network_id": shared(Kind::Network)?,
                "fixed_ips": [{"subnet_id": observed.id(Kind::Subnet, &host.subnet)?, "ip_address": host.private_ip}],
                "security_groups": [shared(Kind::SecurityGroup)?],
                "allowed_address_pairs": address_pairs(cloud, name),
            })
        }
        Kind::Association => return associate(cloud, wanted, observed),
        kind => bail!("{kind} is not a Neutron resource"),
    };
    body["description"] = serde_json::to_string(&spec.tags(name))?.into();
    let key = key(wanted.kind)?;
    let item: Item = member(
        &cloud.write(
            Network,
            &Method::POST,
            &collection(wanted.kind)?,
            &json!({key: body}),
        )?,
        key,
    )?;
    Ok(wanted
        .clone()
        .id(&item.id)
        .with(Property::PublicIp, item.floating_ip_address))
}

fn rule(rule: &Rule, group: &str) -> Result<Value> {
    let Source::Network(source) = rule.source else {
        bail!("the source of a rule must be a network");
    };
    let (first, last) = rule.ports.unzip();
    Ok(json!({
        "security_group_id": group,
        "direction": "ingress",
        "ethertype": "IPv4",
        "protocol": (rule.protocol != ALL).then_some(&rule.protocol),
        "port_range_min": first,
        "port_range_max": last,
        "remote_ip_prefix": source.to_string(),
    }))
}

fn associate(cloud: &Openstack<'_>, wanted: &Resource, observed: &Observed) -> Result<Resource> {
    let port = observed.id(Kind::Interface, &wanted.name)?;
    let address = observed
        .address(&wanted.name)
        .context("the host has no public address")?;
    // A port takes one floating IP, and has another if `hive_published_ip` changed.
    for previous in cloud.list::<Item>(Network, "floatingips", &format!("port_id={port}"))? {
        put(cloud, Kind::Address, &previous.id, json!({"port_id": null}))?;
    }
    put(cloud, Kind::Address, &address.id, json!({"port_id": port}))?;
    Ok(wanted.clone().id(&address.id))
}

fn put(cloud: &Openstack<'_>, kind: Kind, id: &str, fields: Value) -> Result<()> {
    let key = key(kind)?;
    cloud
        .write(
            Network,
            &Method::PUT,
            &format!("{}/{id}", collection(kind)?),
            &json!({key: fields}),
        )
        .map(drop)
}

fn change_router(
    cloud: &Openstack<'_>,
    verb: &str,
    subnet: &str,
    observed: &Observed,
) -> Result<()> {
    let path = format!(
        "routers/{}/{verb}_router_interface",
        observed.id(Kind::Router, &cloud.spec.name())?
    );
    cloud
        .write(Network, &Method::PUT, &path, &json!({"subnet_id": subnet}))
        .map(drop)
}

pub fn update(cloud: &Openstack<'_>, resource: &Resource) -> Result<()> {
    let fields = match resource.kind {
        Kind::Subnet => json!({"dns_nameservers": cloud.spec.options.openstack_nameservers}),
        _ => json!({"allowed_address_pairs": address_pairs(cloud, &resource.name)}),
    };
    put(cloud, resource.kind, &resource.id, fields)
}

pub fn delete(cloud: &Openstack<'_>, resource: &Resource, observed: &Observed) -> Result<()> {
    match resource.kind {
        Kind::Association => put(cloud, Kind::Address, &resource.id, json!({"port_id": null})),
        Kind::RouterPort => change_router(cloud, "remove", &resource.id, observed),
        kind => cloud.remove(Network, &format!("{}/{}", collection(kind)?, resource.id)),
    }
}
