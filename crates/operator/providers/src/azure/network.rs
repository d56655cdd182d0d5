//! The virtual network, security group, public addresses and network interfaces.

use anyhow::{Context, Result, bail};
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Azure;
use super::naming::Item;
use crate::cloud::firewall::{ALL, Source};
use crate::cloud::resource::{Kind, Observed, Property, Resource};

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
    for (network, item) in azure.owned_items::<Fields>(Kind::Network, &[""], observed)? {
        observed.resources.push(
            network
                .ready(true)
                .with(Property::Cidr, item.properties().cidr()),
        );
        for item in azure.items::<Fields>(Kind::Subnet)? {
            let mut names = azure.spec.stage.subnets.iter().map(|subnet| &subnet.name);
            let name = names
                .find(|name| azure.is(&item.id, Kind::Subnet, name))
                .unwrap_or(&item.name);
            observed.resources.push(
                item.resource(Kind::Subnet, name)
                    .with(Property::Cidr, item.properties().cidr()),
            );
        }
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
        interface.ready &= attached
            .zip(observed.address(&interface.name))
            .is_some_and(|(a, b)| a.id.eq_ignore_ascii_case(&b.id));
        observed.resources.push(interface.with(
            Property::PrivateIp,
            configuration.and_then(|fields| fields.private_ip.as_ref()),
        ));
    }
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
        Kind::Address => json!({"publicIPAllocationMethod": "Static"}),
        Kind::Interface => json!({
            "networkSecurityGroup": {"id": observed.id(Kind::SecurityGroup, &azure.spec.name())?},
            "ipConfigurations": [{"name": "primary", "properties": {
                "subnet": {"id": observed.id(Kind::Subnet, &azure.spec.machine(name)?.host.subnet)?},
                "privateIPAllocationMethod": "Static",
                "privateIPAddress": wanted.get(Property::PrivateIp),
                "publicIPAddress": {"id": observed.address(name).context("the host has no public address")?.id},
            }}],
        }),
        kind => bail!("{kind} is not an Azure network resource"),
    };
    let mut body = json!({"properties": properties});
    match wanted.kind {
        Kind::Subnet | Kind::Rule => drop(azure.operate(&Method::PUT, &id, Some(&body))?),
        Kind::Address => {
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
