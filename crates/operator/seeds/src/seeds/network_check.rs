//! Finds the networks of `kickstart_config` with which a host would not start, or not reach its peers.

use std::net::IpAddr;

use hive_firstboot::etc_layer::check_interfaces;
use hive_inventory::seed::Interface;
use hive_site::{Host, Stage};
use ipnet::IpNet;

use super::network;

/// A fault in the networks of a host.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Problem {
    /// What is wrong.
    pub message: String,
    /// The next step.
    pub help: &'static str,
    /// Whether the host cannot work like this.
    pub is_error: bool,
}

impl Problem {
    fn error(message: String, help: &'static str) -> Self {
        Self {
            message,
            help,
            is_error: true,
        }
    }
}

/// The first problem of each host, without repetitions.
pub fn check(stage: &Stage) -> Vec<Problem> {
    let mut problems = Vec::new();
    // Local VMs have networks of their own.
    for host in stage.hosts().iter().filter(|_| !stage.provider.is_local()) {
        let problem = check_host(stage, host).err();
        problems.extend(problem.filter(|problem| !problems.contains(problem)));
    }
    problems
}

fn check_host(stage: &Stage, host: &Host) -> Result<(), Problem> {
    let interfaces = network::interfaces(stage, host).map_err(|error| {
        let (interface, fault) = (error.interface, error.fault);
        Problem::error(
            format!("the network on `{interface}` of `kickstart_config`: {fault}"),
            error.hint,
        )
    })?;
    if interfaces.is_empty() {
        return Ok(());
    }
    check_interfaces(&interfaces, stage.link_options()).map_err(|error| {
        let message = format!("a host would reject `networks` of `kickstart_config`: {error}");
        Problem::error(
            message,
            "describe each bond once, and give each interface to one bond at most",
        )
    })?;
    for interface in &interfaces {
        check_gateway(host, interface, &interfaces)?;
    }
    if interfaces
        .iter()
        .any(|interface| interface.gateway.is_some())
    {
        return Ok(());
    }
    let routes = stage
        .link_options()
        .iter()
        .flat_map(|options| &options.routes);
    let additional = stage.options.host_networks.get(host.short_name());
    let additional = additional.iter().flat_map(|networks| &networks.addresses);
    let reached = Vec::from_iter(
        (interfaces.iter().flat_map(subnets))
            .chain(routes.filter_map(|route| IpNet::new(route.to.into(), route.prefix).ok()))
            .chain(additional.flat_map(|(_, addresses)| addresses.iter().copied())),
    );
    let help = "set `gateway` of the network, which takes one address for all hosts or a list with one for each";
    let is_reached = |peer: &&Host| {
        reached
            .iter()
            .any(|net| net.contains(&IpAddr::from(peer.private_ip)))
    };
    if let Some(peer) = stage.hosts().iter().find(|peer| !is_reached(peer)) {
        let (name, address) = (peer.short_name(), peer.private_ip);
        let message = format!(
            "{} has no gateway, and so no route to {name} ({address})",
            host.short_name()
        );
        return Err(Problem::error(message, help));
    }
    let has_gateway = |peer: &&Host| {
        stage
            .networks_of(peer)
            .iter()
            .any(|it| it.gateway.is_some())
    };
    match stage.hosts().iter().find(has_gateway) {
        None => Ok(()),
        Some(peer) => Err(Problem {
            message: format!(
                "{} has no gateway, although {} has one",
                host.short_name(),
                peer.short_name()
            ),
            help,
            is_error: false,
        }),
    }
}

fn subnets(interface: &Interface) -> impl Iterator<Item = IpNet> {
    interface
        .addresses
        .iter()
        .filter_map(|address| address.parse().ok())
}

/// A gateway may be outside its own subnet, but not in that of another link.
fn check_gateway(host: &Host, interface: &Interface, all: &[Interface]) -> Result<(), Problem> {
    let Some(gateway) = interface.gateway else {
        return Ok(());
    };
    let link = |interface: &Interface| {
        let name = interface.name.as_ref().or(interface.mac.as_ref());
        let vlan = interface.vlan.map(|id| format!("VLAN {id} of "));
        format!(
            "{}`{}`",
            vlan.unwrap_or_default(),
            name.map_or("", String::as_str)
        )
    };
    let near = all
        .iter()
        .filter(|other| subnets(other).any(|net| net.contains(&gateway)));
    let (near, own) = (Vec::from_iter(near.map(link)), link(interface));
    match near.first().filter(|_| !near.contains(&own)) {
        None => Ok(()),
        Some(other) => Err(Problem::error(
            format!(
                "the gateway {gateway} of {} is set for {own}, but is in the subnet of {other}",
                host.short_name()
            ),
            "move `gateway` to that network",
        )),
    }
}
