//! Reads `hive_internal_net_*` and `hive_auxiliary_networks`.

use std::net::IpAddr;

use hive_inventory::options::HostNetworks;
use hive_inventory::syntax::{is_interface_name, is_mac};
use ipnet::{IpNet, Ipv4Net};

use super::host_settings::{StageVariables, checked};
use crate::hive::network;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::{Place, Report};
use crate::yaml::tree::Node;
use crate::{Host, Stage};

const INTERFACE: &str = "hive_internal_net_if";
const ADDRESS: &str = "hive_internal_net_addr";
const PREFIX: &str = "hive_internal_net_cidr";
const AUXILIARY: &str = "hive_auxiliary_networks";

/// An address on an interface, and where it is set.
struct Assignment {
    interface: String,
    address: IpNet,
    place: Place,
}

pub(crate) fn read(
    variables: &StageVariables<'_>,
    stage: &Stage,
    host: &Host,
    report: &mut Report<'_>,
) -> HostNetworks {
    let mut networks = HostNetworks::default();
    let mut assignments = Vec::new();
    let own = private_address(variables, host, report);
    if let Some(entry) = variables.of_host(&host.name, ADDRESS, report)
        && let Some(address) = network::address(&entry.node, ADDRESS, report)
    {
        if !own.contains(&address) {
            report.error(
                entry.node.place,
                format!(
                    "the internal network {address}/{} does not contain {}, the address of {}",
                    own.prefix_len(),
                    host.private_ip,
                    host.name
                ),
                format!("correct `{ADDRESS}`, `{PREFIX}` or the stage's `ip_address_list`"),
            );
        }
        networks.internal = Some(own);
    }
    if let Some(entry) = variables.of_host(&host.name, INTERFACE, report)
        && let Some(interface) = interface(&entry.node, INTERFACE, report)
    {
        networks.is_dedicated = true;
        // The other providers assign the private address themselves.
        if stage.provider.may_be_metal() {
            assignments.push(Assignment {
                interface,
                address: own.into(),
                place: entry.node.place,
            });
        }
    }
    for item in variables.list_of_host(&host.name, AUXILIARY, report) {
        if stage.provider.is_local() {
            report.warn(
                item.place,
                format!("`{AUXILIARY}` has no effect with provider `{}`, whose VMs have no spare interface", stage.provider),
                "set it in the group_vars file of a stage that has such hosts",
            );
        }
        assignments.extend(auxiliary(&item, report));
    }
    for assignment in assignments {
        check_conflicts(&assignment, stage, host, report);
        networks
            .addresses
            .entry(assignment.interface)
            .or_default()
            .push(assignment.address);
    }
    networks
}

fn private_address(
    variables: &StageVariables<'_>,
    host: &Host,
    report: &mut Report<'_>,
) -> Ipv4Net {
    let prefix = variables
        .of_host(&host.name, PREFIX, report)
        .and_then(|entry| fields::whole(&entry.node, PREFIX, 1..=32, report));
    Ipv4Net::new_assert(
        host.private_ip,
        prefix.map_or(host.network.prefix_len(), |prefix| prefix as u8),
    )
}

fn interface(node: &Node, key: &str, report: &mut Report<'_>) -> Option<String> {
    let text = checked(
        node,
        key,
        |text| is_interface_name(text) || is_mac(text),
        "eth1",
        report,
    )?;
    Some(if is_mac(&text) {
        text.to_lowercase()
    } else {
        text
    })
}

fn auxiliary(item: &Node, report: &mut Report<'_>) -> Option<Assignment> {
    let keys = ["name", "device_index", "interface", "ip", "cidr_width"];
    let fields = Fields::open(
        item,
        item.place,
        format!("an item of `{AUXILIARY}`"),
        &keys,
        report,
    )?;
    let interface = match fields.entry("interface") {
        Some(entry) => interface(&entry.node, "interface", report)?,
        None => {
            fields.required("device_index", "2", report)?;
            format!("eth{}", fields.whole("device_index", 0..=255, report)?)
        }
    };
    let node = &fields.required("ip", "192.0.2.4", report)?.node;
    let ip: IpAddr = checked(
        node,
        "ip",
        |text| text.parse::<IpAddr>().is_ok(),
        "192.0.2.4",
        report,
    )?
    .parse()
    .ok()?;
    fields.required("cidr_width", "24", report)?;
    let longest = if ip.is_ipv4() { 32 } else { 128 };
    let prefix = fields.whole("cidr_width", 1..=longest, report)?;
    Some(Assignment {
        interface,
        address: IpNet::new(ip, prefix as u8).ok()?,
        place: node.place,
    })
}

fn check_conflicts(assignment: &Assignment, stage: &Stage, host: &Host, report: &mut Report<'_>) {
    let (interface, ip) = (&assignment.interface, assignment.address.addr());
    for (other, networks) in &stage.options.host_networks {
        if networks
            .addresses
            .values()
            .flatten()
            .any(|address| address.addr() == ip)
        {
            report.error(
                assignment.place,
                format!(
                    "{other} and {} both have the address {ip}",
                    host.short_name()
                ),
                "set it per host in host_vars/",
            );
        }
    }
    // networkd applies one file per interface, and the seed's comes first.
    let seeded: Vec<_> = stage
        .kickstart
        .iter()
        .flat_map(|config| &config.networks)
        .filter(|network| {
            network.interface.eq_ignore_ascii_case(interface)
                || network.bonding_interfaces.contains(interface)
        })
        .map(|network| network.ips.get(host.index).copied().map(IpAddr::V4))
        .collect();
    if !seeded.is_empty() && !seeded.contains(&Some(ip)) {
        report.warn(
            assignment.place,
            format!("{ip} is not assigned, because `kickstart_config` configures {interface}"),
            "add the address to its `networks`",
        );
    }
}
