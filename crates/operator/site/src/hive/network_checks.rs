//! Rejects network settings that would leave a host unreachable after it boots.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use hive_inventory::syntax::{is_interface_name, is_mac};
use ipnet::Ipv4Net;

use crate::yaml::fields::Fields;
use crate::yaml::report::{Place, Report};
use crate::yaml::tree::{Node, Value};

/// Where Docker puts its own networks unless it is configured otherwise.
const DOCKER_DEFAULTS: [(&str, Ipv4Net); 3] = [
    (
        "ingress (new swarms avoid it)",
        Ipv4Net::new_assert(Ipv4Addr::new(10, 0, 0, 0), 24),
    ),
    (
        "docker0",
        Ipv4Net::new_assert(Ipv4Addr::new(172, 17, 0, 0), 16),
    ),
    (
        "docker_gwbridge",
        Ipv4Net::new_assert(Ipv4Addr::new(172, 18, 0, 0), 16),
    ),
];

/// Checks a stage whose hosts are in `cidr`. Values of the wrong type are reported by their readers.
pub(super) fn check(stage: &Fields<'_>, cidr: Ipv4Net, report: &mut Report<'_>) {
    let overlaps = |other: &Ipv4Net| cidr.contains(other) || other.contains(&cidr);
    let internal = stage.entry("internal_cidr").map(|entry| &entry.node);
    let range: Option<Ipv4Net> = internal.and_then(|node| node.as_text()?.parse().ok());
    let help = "set `internal_cidr` to a range that the hosts and their clients do not use";
    if let (Some(node), Some(range)) = (internal, range.filter(overlaps)) {
        report.error(
            node.place,
            format!("`internal_cidr` {range} overlaps the hosts' network {cidr}"),
            help,
        );
    }
    if let (None, Some(entry)) = (internal, stage.entry("cidr"))
        && let Some((name, range)) = DOCKER_DEFAULTS.iter().find(|(_, range)| overlaps(range))
    {
        report.warn(
            entry.node.place,
            format!("`cidr` {cidr} overlaps {range}, Docker's default for {name}"),
            help,
        );
    }
    let networks = stage
        .entry("kickstart_config")
        .and_then(|entry| entry.node.get("networks"));
    if let Some(Value::List(networks)) = networks.map(|entry| &entry.node.value) {
        let mut assigned = BTreeSet::new();
        for network in networks {
            check_interface(network, report);
            for (address, place) in values(network, "ips") {
                if !assigned.insert(address) {
                    report.error(
                        place,
                        format!("address {address} is assigned twice"),
                        "give each interface of each host its own address",
                    );
                } else if range
                    .zip(address.parse::<Ipv4Addr>().ok())
                    .is_some_and(|(range, ip)| range.contains(&ip))
                {
                    report.error(
                        place,
                        format!("address {address} is inside `internal_cidr`"),
                        help,
                    );
                }
            }
        }
    }
}

fn check_interface(network: &Node, report: &mut Report<'_>) {
    let mut check = |key: &str, valid: fn(&str) -> bool, help: &str| {
        for (text, place) in values(network, key).filter(|(text, _)| !valid(text)) {
            report.error(place, format!("{text:?} is not valid in `{key}`"), help);
        }
    };
    let names = "an interface name has up to 15 letters, digits and `-_.@`";
    check(
        "interface",
        |text| is_interface_name(text) || is_mac(text),
        names,
    );
    check(
        "bonding_interfaces",
        |text| split(text).all(is_interface_name),
        names,
    );
    check(
        "nameservers",
        |text| split(text).all(|part| part.parse::<IpAddr>().is_ok()),
        "give name servers by IP address",
    );
    check(
        "netmask",
        |text| {
            text.parse()
                .ok()
                .is_none_or(|mask| ipnet::ipv4_mask_to_prefix(mask).is_ok())
        },
        "write a mask such as 255.255.255.0",
    );
}

/// The parts of a comma-separated value.
pub(super) fn split(text: &str) -> impl Iterator<Item = &str> {
    text.split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
}

/// The scalar under `key`, or the scalars of the list there.
fn values<'n>(network: &'n Node, key: &str) -> impl Iterator<Item = (&'n str, Place)> + use<'n> {
    let nodes = network
        .get(key)
        .map_or(&[][..], |entry| match &entry.node.value {
            Value::List(items) => items,
            _ => std::slice::from_ref(&entry.node),
        });
    nodes
        .iter()
        .filter_map(|node| Some((node.as_text()?, node.place)))
}
