//! The virtual network, security group, public addresses and network interfaces.

use anyhow::{Context, Result, bail};
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Azure;
use super::naming::Item;
use crate::cloud::firewall::{ALL, Source};
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::{Class, allow};

/// Lower numbers are left for the operator's rules, which then take precedence.
const PRIORITIES: std::ops::RangeInclusive<u32> = 1000..=4096;

/// The properties that hive reads of any of these resources.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Fields {
    address_space: Option<Box<Fields>>,
    address_prefixes: Vec<String>,
    address_prefix: Option<String>,
    description: Option<String>,
    priority: u32,
    ip_address: Option<String>,
    ip_configuration: Option<Item>,
    ip_configurations: Vec<Item<Fields>>,
    #[serde(rename = "privateIPAddress")]
    private_ip: Option<String>,
    #[serde(rename = "publicIPAddress")]
    public_ip: Option<Item>,
}

impl Fields {
    fn cidr(&self) -> Option<&String> {
        let fields = self.address_space.as_deref().unwrap_or(self);
        fields
            .address_prefix
            .as_ref()
            .or(fields.address_prefixes.first())
    }
}

pub fn observe(azure: &Azure<'_>, observed: &mut Observed) -> Result<()> {
    // The network and the group are never sent again, because a PUT without their children deletes those.
    let wanted = azure.spec.borrowed_network().is_none().then_some("");
    for (network, item) in
        azure.owned_items::<Fields>(Kind::Network, wanted.as_slice(), observed)?
    {
        observed.resources.push(
            network
                .ready(true)
                .with(Property::Cidr, item.properties().cidr()),
        );
        for item in azure.items::<Fields>(Kind::Subnet)? {
            let mut names = azure.spec.stage.subnets.iter().map(|subnet| &subnet.name);
            let known = names.find(|name| azure.is(&item.id, Kind::Subnet, name));
            // Subnets have no tags, so any other may be the operator's.
            let Some(name) = known.or(has_default_name(azure, &item.name).then_some(&item.name))
            else {
                (observed.dependents).push((Kind::Network, format!("subnet {}", item.name)));
                continue;
            };
            observed.resources.push(
                item.resource(Kind::Subnet, name)
                    .with(Property::Cidr, item.properties().cidr()),
            );
        }
    }
    if let Some(path) = azure.spec.borrowed_network() {
        observe_borrowed(azure, path, observed)?;
    }
    for (group, _) in azure.owned_items::<Fields>(Kind::SecurityGroup, &[""], observed)? {
        observed.resources.push(group.ready(true));
        for item in azure.items::<Fields>(Kind::Rule)? {
            let name = item
                .properties()
                .description
                .as_ref()
                .filter(|name| azure.is(&item.id, Kind::Rule, name));
            observed
                .resources
                .extend(name.map(|name| item.resource(Kind::Rule, name)));
        }
    }
    observe_addresses(azure, observed)?;
    for (mut interface, item) in
        azure.owned_items::<Fields>(Kind::Interface, &azure.host_names(), observed)?
    {
        let configuration = item
            .properties()
            .ip_configurations
            .first()
            .map(Item::properties);
        let attached = configuration.and_then(|fields| fields.public_ip.as_ref());
        let is_private =
            (azure.spec.machine(&interface.name)).is_ok_and(|machine| !machine.is_public);
        interface.ready &= is_private
            || attached
                .zip(observed.address(&interface.name))
                .is_some_and(|(a, b)| a.id.eq_ignore_ascii_case(&b.id));
        observed.resources.push(interface.with(
            Property::PrivateIp,
            configuration.and_then(|fields| fields.private_ip.as_ref()),
        ));
    }
    Ok(())
}

/// Whether the inventory gives this name to a subnet that has none, as an earlier `subnets` may have done.
fn has_default_name(azure: &Azure<'_>, name: &str) -> bool {
    let stage = azure.spec.stage;
    let number = name.strip_prefix(&format!("{}subnet", stage.name.prefix()));
    name == format!("{}-default", stage.site) || number.is_some_and(|n| n.parse::<u16>().is_ok())
}

fn observe_borrowed(azure: &Azure<'_>, path: &str, observed: &mut Observed) -> Result<()> {
    let (group, name) = path.split_once('/').unwrap_or_default();
    let id = format!(
        "{}/providers/Microsoft.Network/virtualNetworks/{name}",
        azure.group_id(group)
    );
    let network: Option<Item> = allow(Class::NotFound, azure.get(&id))?;
    if let Some(other) = network
        .as_ref()
        .filter(|n| !n.location.eq_ignore_ascii_case(&azure.location))
    {
        (observed.mismatches).push(format!(
            "`existing_network` {path} is in {}",
            other.location
        ));
    }
    let subnets: Vec<_> = (azure
        .pages::<Item<Fields>>(&azure.url(&format!("{id}/subnets")))?
        .iter())
    .map(|item| {
        item.resource(Kind::Subnet, "")
            .with(Property::Cidr, item.properties().cidr())
    })
    .collect();
    azure
        .spec
        .borrow(network.map(|_| id.as_str()), &subnets, observed);
    Ok(())
}

fn observe_addresses(azure: &Azure<'_>, observed: &mut Observed) -> Result<()> {
    let machines = azure
        .spec
        .machines
        .iter()
        .filter(|machine| machine.reserved_ip.is_none());
    let wanted: Vec<_> = machines.map(|machine| machine.host.short_name()).collect();
    for (address, item) in azure.owned_items::<Fields>(Kind::Address, &wanted, observed)? {
        let ip = item.properties().ip_address.as_deref();
        if azure.spec.reserved_for(ip).is_none() {
            observed
                .resources
                .push(address.with(Property::PublicIp, ip));
        }
    }
    if wanted.len() == azure.spec.machines.len() {
        return Ok(());
    }
    // A reserved address may be in any resource group.
    let url = azure.url(&format!(
        "{}/providers/Microsoft.Network/publicIPAddresses",
        azure.subscription
    ));
    for item in azure.pages::<Item<Fields>>(&url)? {
        let ip = item.properties().ip_address.as_deref();
        let Some(host) = azure
            .spec
            .reserved_for(ip)
            .map(|machine| machine.host.short_name())
        else {
            continue;
        };
        let is_available = item.properties().ip_configuration.iter().all(|user| {
            user.id
                .split_once("/ipConfigurations/")
                .is_some_and(|(id, _)| azure.is(id, Kind::Interface, host))
        });
        if is_available && item.location == azure.location {
            observed.resources.push(
                item.resource(Kind::ReservedAddress, host)
                    .with(Property::PublicIp, ip),
            );
        }
    }
    Ok(())
}

pub fn create(azure: &Azure<'_>, wanted: &Resource, observed: &Observed) -> Result<Resource> {
    let _lock = azure.lock_parent(wanted.kind);
    let (name, cidr) = (wanted.name.as_str(), wanted.get(Property::Cidr));
    let (id, mut address) = (azure.id(wanted.kind, name), None);
    let properties = match wanted.kind {
        Kind::Network => json!({"addressSpace": {"addressPrefixes": [cidr]}}),
        // The endpoint lets a storage account admit this subnet.
        Kind::Subnet => {
            json!({"addressPrefix": cidr, "serviceEndpoints": [{"service": "Microsoft.Storage"}]})
        }
        Kind::SecurityGroup => json!({}),
        Kind::Rule => rule(azure, name)?,
        Kind::Address | Kind::BalancerAddress => json!({"publicIPAllocationMethod": "Static"}),
        Kind::Interface => json!({
            "networkSecurityGroup": {"id": observed.id(Kind::SecurityGroup, &azure.spec.name())?},
            "ipConfigurations": [{"name": "primary", "properties": {
                "subnet": {"id": observed.id(Kind::Subnet, &azure.spec.machine(name)?.host.subnet)?},
                "privateIPAllocationMethod": "Static",
                "privateIPAddress": wanted.get(Property::PrivateIp),

            }}],
        }),
        kind => bail!("{kind} is not an Azure network resource"),
    };
    let mut body = json!({"properties": properties});
    if wanted.kind == Kind::Interface {
        attach_address(azure, name, &mut body, observed)?;
    }
    match wanted.kind {
        Kind::Subnet | Kind::Rule => drop(azure.operate(&Method::PUT, &id, Some(&body))?),
        Kind::Address | Kind::BalancerAddress => {
            body["sku"] = json!({"name": "Standard"});
            azure.put(&id, name, body)?;
            address = azure
                .get::<Item<Fields>>(&id)?
                .properties()
                .ip_address
                .clone();
        }
        _ => azure.put(&id, name, body)?,
    }
    Ok(wanted.clone().id(&id).with(Property::PublicIp, address))
}

/// The properties of an interface's first IP configuration, which is hive's.
pub fn configuration(interface: &mut Value) -> Result<&mut Value> {
    (interface.pointer_mut("/properties/ipConfigurations/0/properties"))
        .context("the interface has no IP configuration")
}

fn attach_address(
    azure: &Azure<'_>,
    host: &str,
    interface: &mut Value,
    observed: &Observed,
) -> Result<()> {
    if azure.spec.machine(host)?.is_public {
        let address = observed
            .address(host)
            .context("the host has no public address")?;
        configuration(interface)?["publicIPAddress"] = json!({"id": address.id});
    }
    Ok(())
}

/// Keeps what the operator added, such as backend pools and further addresses.
pub fn update_interface(
    azure: &Azure<'_>,
    interface: &Resource,
    observed: &Observed,
) -> Result<Resource> {
    azure.modify(&interface.id, |body| {
        attach_address(azure, &interface.name, body, observed)
    })?;
    Ok(interface.clone())
}

fn rule(azure: &Azure<'_>, name: &str) -> Result<Value> {
    let rule = azure.spec.rule(name)?;
    let (protocol, source) = match (rule.protocol.as_str(), &rule.source) {
        ("tcp", Source::Network(source)) => ("Tcp", source),
        ("udp", Source::Network(source)) => ("Udp", source),
        ("icmp", Source::Network(source)) => ("Icmp", source),
        (ALL, Source::Network(source)) => ("*", source),
        _ => bail!("Azure does not support this rule"),
    };
    let (existing, mut priorities) = (azure.items::<Fields>(Kind::Rule)?, PRIORITIES);
    let priority = priorities.find(|priority| {
        existing
            .iter()
            .all(|rule| rule.properties().priority != *priority)
    });
    Ok(json!({
        "description": name,
        "priority": priority.context("the security group is full")?,
        "direction": "Inbound",
        "access": "Allow",
        "protocol": protocol,
        "sourceAddressPrefix": source.to_string(),
        "sourcePortRange": "*",
        "destinationAddressPrefix": "*",
        "destinationPortRange": rule.port_range().as_deref().unwrap_or("*"),
    }))
}
