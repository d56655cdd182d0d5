//! `kickstart_config`: the install medium for bare metal and the networks of its machines.

use std::net::Ipv4Addr;

use hive_inventory::install::{HostInstall, Target};
use ipnet::Ipv4Net;

use super::links::{Links, PerHost};
use super::network;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::Report;
use crate::yaml::tree::{Entry, Node, Value};

const KEYS: &[&str] = &[
    "iso_src",
    "iso_dest",
    "media_usb",
    "target",
    "overwrite",
    "networks",
];
const NETWORK_KEYS: &[&str] = &[
    "interface",
    "vlanid",
    "ips",
    "netmask",
    "gateway",
    "nameservers",
    "bonding_interfaces",
    "bond_mode",
    "lacp_rate",
    "mtu",
    "routes",
];

/// `kickstart_config` of a stage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kickstart {
    /// hive-builder's source ISO, which is ignored. Empty if not given.
    pub iso_src: String,
    /// Where ours is written: an ISO file or a device.
    pub iso_dest: String,
    /// Whether the medium is a USB stick.
    pub media_usb: bool,
    /// The disk to install on.
    pub target: String,
    /// Networks of the machines.
    pub networks: Vec<KickstartNetwork>,
}

/// One network that every machine is attached to. Where hosts differ, it has the first one's values; see
/// [`crate::Stage::networks_of`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KickstartNetwork {
    /// Kernel name of the interface.
    pub interface: String,
    /// VLAN on it.
    pub vlanid: Option<u64>,
    /// An address per host, in order; empty: no IPv4 there.
    pub ips: Vec<Ipv4Addr>,
    /// Mask of the network.
    pub netmask: Option<Ipv4Addr>,
    /// Default gateway.
    pub gateway: Option<Ipv4Addr>,
    /// Name servers.
    pub nameservers: Vec<String>,
    /// Interfaces bonded (802.3ad) under `interface`.
    pub bonding_interfaces: Vec<String>,
}

/// Reads the section for a stage of `hosts` machines.
pub(crate) fn read(
    entry: &Entry,
    hosts: Option<usize>,
    install: &mut HostInstall,
    links: &mut Links,
    report: &mut Report<'_>,
) -> Option<Kickstart> {
    let fields = Fields::open(&entry.node, entry.place, "`kickstart_config`", KEYS, report)?;
    let iso_src = fields.text("iso_src", report).unwrap_or_default();
    let iso_dest = fields.required("iso_dest", "/dev/sdb", report);
    let networks = fields.required("networks", "[{interface: eno1}]", report);
    let media_usb = fields.flag("media_usb", report).unwrap_or(false);
    install.target = Target::PreferSda;
    super::install::overlay(install, &fields, report);
    let target = match &install.target {
        Target::Named(name) => name.clone(),
        _ => "sda".into(),
    };
    let networks = networks
        .and_then(|_| fields.list("networks", report))
        .unwrap_or_default()
        .iter()
        .filter_map(|node| read_network(node, hosts, links, report))
        .collect();
    Some(Kickstart {
        iso_src,
        iso_dest: iso_dest.and_then(|e| fields::text(&e.node, "iso_dest", report))?,
        media_usb,
        target,
        networks,
    })
}

fn read_network(
    node: &Node,
    hosts: Option<usize>,
    links: &mut Links,
    report: &mut Report<'_>,
) -> Option<KickstartNetwork> {
    let what = "a network of `kickstart_config`";
    let fields = Fields::open(node, node.place, what, NETWORK_KEYS, report)?;
    let interface = fields.required("interface", "eno1", report);
    let vlan =
        |node: &Node, report: &mut Report<'_>| fields::whole(node, "vlanid", 1..=4094, report);
    let vlans = per_host(&fields, "vlanid", hosts, vlan, report);
    let ips: Vec<Ipv4Addr> = fields
        .list("ips", report)
        .unwrap_or_default()
        .iter()
        .filter_map(|node| network::address(node, "ips", report))
        .collect();
    if let (Some(entry), Some(hosts)) = (fields.entry("ips"), hosts)
        && ips.len() != hosts
        && !ips.is_empty()
    {
        report.error(
            entry.place,
            format!("`ips` has {} addresses for {hosts} hosts", ips.len()),
            "list one address per host, in host order",
        );
    }
    let [netmasks, gateways] = ["netmask", "gateway"].map(|key| {
        let address = |node: &Node, report: &mut Report<'_>| network::address(node, key, report);
        per_host(&fields, key, hosts, address, report)
    });
    let is_reserved = |(index, ip): &(usize, &Ipv4Addr)| {
        let subnet = netmasks
            .of(*index)
            .and_then(|mask| Ipv4Net::with_netmask(**ip, mask).ok());
        subnet.is_some_and(|net| {
            net.prefix_len() < 31 && [net.network(), net.broadcast()].contains(ip)
        })
    };
    if let (Some(entry), Some((_, ip))) = (
        fields.entry("ips"),
        ips.iter().enumerate().find(is_reserved),
    ) {
        report.error(
            entry.place,
            format!("{ip} is the network or broadcast address of its subnet"),
            "correct the address or `netmask`",
        );
    }
    if let Some(entry) = fields.entry("gateway")
        && gateways.0.iter().any(|gateway| ips.contains(gateway))
    {
        warn_of_own_gateway(entry, report);
    }
    let (vlanid, netmask, gateway) = (vlans.of(0), netmasks.of(0), gateways.of(0));
    links.read_network(&fields, (vlans, netmasks, gateways), report);
    let nameservers = one_or_more(&fields, "nameservers", report);
    let bonding_interfaces = one_or_more(&fields, "bonding_interfaces", report);
    Some(KickstartNetwork {
        interface: fields::text(&interface?.node, "interface", report)?,
        vlanid,
        ips,
        netmask,
        gateway,
        nameservers,
        bonding_interfaces,
    })
}

pub(super) fn warn_of_own_gateway(entry: &Entry, report: &mut Report<'_>) {
    report.warn(
        entry.place,
        "`gateway` is one of the hosts' own addresses in `ips`, so that host has no route out",
        "name the router's address",
    );
}

/// Reads one value for all hosts, or a list with one for each.
fn per_host<T>(
    fields: &Fields<'_>,
    key: &str,
    hosts: Option<usize>,
    read: impl Fn(&Node, &mut Report<'_>) -> Option<T>,
    report: &mut Report<'_>,
) -> PerHost<T> {
    let nodes = match fields.entry(key).map(|entry| (entry, &entry.node.value)) {
        Some((entry, Value::List(nodes))) => {
            if let Some(hosts) = hosts.filter(|hosts| *hosts != nodes.len()) {
                report.error(
                    entry.place,
                    format!("`{key}` has {} values for {hosts} hosts", nodes.len()),
                    "write one value for all hosts, or list one per host, in host order",
                );
            }
            nodes
        }
        Some((entry, _)) => std::slice::from_ref(&entry.node),
        None => &[],
    };
    PerHost(nodes.iter().filter_map(|node| read(node, report)).collect())
}

/// A list of texts, or a single text with commas, as kickstart itself takes them.
pub(crate) fn one_or_more(fields: &Fields<'_>, key: &str, report: &mut Report<'_>) -> Vec<String> {
    let texts = match fields.entry(key).and_then(|entry| entry.node.as_text()) {
        Some(text) => vec![text.to_owned()],
        None => fields.texts(key, report).unwrap_or_default(),
    };
    // hive-builder joins the items with commas, so one item may hold several.
    texts
        .iter()
        .flat_map(|text| super::network_checks::split(text))
        .map(str::to_owned)
        .collect()
}
