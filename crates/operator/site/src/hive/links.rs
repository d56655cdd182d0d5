//! The MTU, bond mode and routes of `kickstart_config`, and the values in which its hosts differ.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use hive_inventory::seed::{LinkOptions, Route};
use ipnet::Ipv4Net;

use super::host::Host;
use super::kickstart::{KickstartNetwork, warn_of_own_gateway};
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
    differences: Vec<Differences>,
    /// Those of `machines`, by host index.
    gateways: BTreeMap<usize, Ipv4Addr>,
    netmasks: BTreeMap<usize, Ipv4Addr>,
}

/// No value, one for all hosts, or one for each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PerHost<T>(pub Vec<T>);

impl<T: Copy> PerHost<T> {
    pub fn of(&self, index: usize) -> Option<T> {
        self.0.get(index).or(self.0.first()).copied()
    }
}

/// The VLAN IDs, netmasks and gateways of a network.
type Differences = (PerHost<u64>, PerHost<Ipv4Addr>, PerHost<Ipv4Addr>);

impl Links {
    /// Reads the next entry of `networks`.
    pub(super) fn read_network(
        &mut self,
        fields: &Fields<'_>,
        differences: Differences,
        report: &mut Report<'_>,
    ) {
        self.differences.push(differences);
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
            if key == "gateway"
                && networks
                    .iter()
                    .any(|it| it.ips.get(host.index) == Some(&address))
            {
                warn_of_own_gateway(entry, report);
            }
            values.insert(host.index, address);
        }
    }
}

fn has_cluster_address(network: &KickstartNetwork, host: &Host) -> bool {
    network.ips.get(host.index) == Some(&host.private_ip)
}

/// The index of the network to which a machine's `gateway` and `netmask` apply.
///
/// That is the one whose subnet has the gateway. A gateway outside all subnets is that of the only public address,
/// if there is one, and otherwise that of the cluster address.
fn network_of_machine(
    networks: &[KickstartNetwork],
    host: &Host,
    gateway: Option<Ipv4Addr>,
    netmask: Option<Ipv4Addr>,
) -> Option<usize> {
    let cluster = networks
        .iter()
        .position(|it| has_cluster_address(it, host))?;
    let Some(gateway) = gateway else {
        return Some(cluster);
    };
    let address = |index: usize| networks[index].ips.get(host.index).copied();
    let has_gateway = |index: &usize| {
        let own = address(*index).filter(|ip| host.network.contains(ip));
        let mask = netmask
            .or(networks[*index].netmask)
            .or(own.map(|_| host.network.netmask()));
        let subnet = address(*index)
            .zip(mask)
            .and_then(|(ip, mask)| Ipv4Net::with_netmask(ip, mask).ok());
        subnet.is_some_and(|subnet| subnet.contains(&gateway))
    };
    let is_public = |index: &usize| address(*index).is_some_and(|ip| !ip.is_private());
    let public = match Vec::from_iter((0..networks.len()).filter(is_public))[..] {
        // A private gateway that is in no subnet keeps the meaning that it has always had.
        [only] if !gateway.is_private() => only,
        _ => cluster,
    };
    let mut all = [cluster].into_iter().chain(0..networks.len());
    Some(all.find(has_gateway).unwrap_or(public))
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
    /// The networks of `kickstart_config`, with the host's own VLAN IDs, gateways and netmasks.
    pub fn networks_of(&self, host: &Host) -> Vec<KickstartNetwork> {
        let mut networks = Vec::from_iter(
            self.kickstart
                .iter()
                .flat_map(|kickstart| kickstart.networks.clone()),
        );
        for (network, (vlans, netmasks, gateways)) in
            networks.iter_mut().zip(&self.links.differences)
        {
            // The network has the first value, and is public, so it may have been changed.
            if host.index > 0 {
                network.vlanid = vlans.0.get(host.index).copied().or(network.vlanid);
                network.netmask = netmasks.0.get(host.index).copied().or(network.netmask);
                network.gateway = gateways.0.get(host.index).copied().or(network.gateway);
            }
        }
        let gateway = self.links.gateways.get(&host.index).copied();
        let netmask = self.links.netmasks.get(&host.index).copied();
        if let Some(index) = network_of_machine(&networks, host, gateway, netmask) {
            let network = &mut networks[index];
            network.gateway = gateway.or(network.gateway);
            network.netmask = netmask.or(network.netmask);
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
