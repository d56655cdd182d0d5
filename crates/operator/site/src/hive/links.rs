//! The MTU, bond mode and routes of `kickstart_config`, and the gateway and netmask of single machines.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use hive_inventory::seed::{LinkOptions, Route};

use super::host::Host;
use super::kickstart::KickstartNetwork;
use super::network;
use super::sealed::choice;
use super::stage::Stage;
use crate::yaml::fields::Fields;
use crate::yaml::report::Report;
use crate::yaml::tree::Node;

/// What a stage has in addition to its [`KickstartNetwork`]s.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Links {
    /// One for each network.
    options: Vec<LinkOptions>,
    /// By host index.
    gateways: BTreeMap<usize, Ipv4Addr>,
    netmasks: BTreeMap<usize, Ipv4Addr>,
}

impl Links {
    /// Reads the next entry of `networks`.
    pub fn read_network(&mut self, fields: &Fields<'_>, report: &mut Report<'_>) {
        let mut options = LinkOptions::default();
        options.mtu = fields
            .whole("mtu", 1280..=16000, report)
            .and_then(|mtu| mtu.try_into().ok());
        let mode = choice(
            fields,
            "bond_mode",
            &LinkOptions::BOND_MODES.map(|mode| (mode, mode)),
            report,
        );
        options.bond_mode = mode.map(str::to_owned);
        options.fast_lacp = choice(
            fields,
            "lacp_rate",
            &[("slow", false), ("fast", true)],
            report,
        ) == Some(true);
        options.routes = fields
            .list("routes", report)
            .unwrap_or_default()
            .iter()
            .filter_map(|node| route(node, report))
            .collect();
        for (key, needed) in [
            ("bond_mode", "bonding_interfaces"),
            ("lacp_rate", "bonding_interfaces"),
            ("routes", "ips"),
        ] {
            if let (Some(entry), None) = (fields.entry(key), fields.entry(needed)) {
                report.error(
                    entry.place,
                    format!("`{key}` needs `{needed}`"),
                    "move it to the network that has that key",
                );
            }
        }
        if let Some(entry) = fields
            .entry("lacp_rate")
            .filter(|_| mode.is_some_and(|mode| mode != "802.3ad"))
        {
            report.error(
                entry.place,
                "`lacp_rate` needs `bond_mode: 802.3ad`",
                "remove it",
            );
        }
        self.options.push(options);
    }

    /// Reads an entry of `machines`.
    pub fn read_machine(
        &mut self,
        fields: &Fields<'_>,
        host: &Host,
        networks: &[KickstartNetwork],
        report: &mut Report<'_>,
    ) {
        for (key, values) in [
            ("gateway", &mut self.gateways),
            ("netmask", &mut self.netmasks),
        ] {
            let Some(entry) = fields.entry(key) else {
                continue;
            };
            let Some(address) = network::address(&entry.node, key, report) else {
                continue;
            };
            if key == "netmask" && ipnet::ipv4_mask_to_prefix(address).is_err() {
                report.error(
                    entry.node.place,
                    format!("{address} is not a netmask"),
                    "write a mask such as 255.255.255.0",
                );
            } else if !networks
                .iter()
                .any(|network| has_cluster_address(network, host))
            {
                report.error(
                    entry.place,
                    format!(
                        "`{key}` needs a network of `kickstart_config` with the address {}",
                        host.private_ip
                    ),
                    "remove it if the host uses DHCP or keeps its network through a takeover",
                );
            }
            values.insert(host.index, address);
        }
    }
}

fn has_cluster_address(network: &KickstartNetwork, host: &Host) -> bool {
    network.ips.get(host.index) == Some(&host.private_ip)
}

fn route(node: &Node, report: &mut Report<'_>) -> Option<Route> {
    const EXAMPLE: &str = "10.20.0.0/16";
    let fields = Fields::open(node, node.place, "a route", &["to", "via"], report)?;
    let to = network::of_node(
        &fields.required("to", EXAMPLE, report)?.node,
        "to",
        EXAMPLE,
        report,
    )?;
    let via = fields
        .entry("via")
        .and_then(|entry| network::address(&entry.node, "via", report));
    Some(Route {
        to: to.addr(),
        prefix: to.prefix_len(),
        via,
    })
}

impl Stage {
    /// The networks of `kickstart_config`, with the host's own gateway and netmask.
    pub fn networks_of(&self, host: &Host) -> Vec<KickstartNetwork> {
        let mut networks = Vec::from_iter(
            self.kickstart
                .iter()
                .flat_map(|kickstart| kickstart.networks.clone()),
        );
        for network in networks
            .iter_mut()
            .filter(|network| has_cluster_address(network, host))
        {
            network.gateway = self
                .links
                .gateways
                .get(&host.index)
                .copied()
                .or(network.gateway);
            network.netmask = self
                .links
                .netmasks
                .get(&host.index)
                .copied()
                .or(network.netmask);
        }
        networks
    }

    /// The options of those networks. Empty if none has any, so that existing seeds do not change.
    pub fn link_options(&self) -> &[LinkOptions] {
        match self
            .links
            .options
            .iter()
            .all(|options| *options == LinkOptions::default())
        {
            true => &[],
            false => &self.links.options,
        }
    }
}
