//! Reads the `firewall` section.

use std::net::{IpAddr, Ipv4Addr};

use hive_inventory::firewall::{Firewall, PublishedPorts, Rule};
use ipnet::IpNet;

use super::provider::Provider;
use super::sealed::choice;
use super::stage::Stage;
use crate::service::port_numbers::AUTOMATIC;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::Report;
use crate::yaml::tree::{Entry, Node, Value};

const PORTS_HELP: &str = "write 443, 53/udp or 8000-8010";
const POLICIES: &[(&str, PublishedPorts)] = &[
    ("public", PublishedPorts::Public),
    ("below-10000", PublishedPorts::Below10000),
    ("private", PublishedPorts::Private),
];

/// hive-builder's convention: published ports from here on are for use inside the stage.
const FIRST_PRIVATE_PORT: u16 = 10000;
/// The source of the connections that QEMU forwards from the loopback address of the operator's machine.
const FORWARDER: Ipv4Addr = Ipv4Addr::new(10, 0, 2, 2);

/// The policy of a stage that states none. A cloud's own firewall has that policy, and the site may have opened ports there.
pub(super) fn set_default(firewall: &mut Firewall, provider: Provider) {
    if !provider.is_cloud() {
        firewall.published_ports = PublishedPorts::Below10000;
    }
    if provider == Provider::Vagrant {
        firewall.private.push(IpAddr::V4(FORWARDER).into());
    }
}

/// Why a port that a service publishes under a number of its choice is closed to other networks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Closed {
    /// The stage's settings or its cloud close it.
    Stated,
    /// Only the default closes it. On these machines it was open up to release 0.5.0, and is with hive-builder.
    ByDefault,
}

impl Stage {
    /// Whether it may close a port [by default](Closed::ByDefault).
    pub fn has_default_ports(&self) -> bool {
        self.provider.may_be_metal() && !self.states_published_ports
    }

    /// `None` if the port is open, if a rule of `firewall.allow` names it, or if it is an automatic one.
    pub fn closes_port(&self, port: u16, protocol: &str) -> Option<Closed> {
        let firewall = &self.options.firewall;
        let is_closed = match firewall.published_ports {
            PublishedPorts::Private => true,
            PublishedPorts::Public if !self.provider.is_cloud() => false,
            _ => port >= FIRST_PRIVATE_PORT,
        };
        let cause = match self.has_default_ports() {
            true => Closed::ByDefault,
            false => Closed::Stated,
        };
        (is_closed && !AUTOMATIC.contains(&port) && !firewall.names(port, protocol))
            .then_some(cause)
    }
}

/// Applies the section of one level, if it has one.
pub(super) fn overlay(firewall: &mut Firewall, level: &Fields<'_>, report: &mut Report<'_>) {
    let Some(entry) = level.entry("firewall") else {
        return;
    };
    let Some(fields) = Fields::open(
        &entry.node,
        entry.place,
        "`firewall`",
        &["published_ports", "allow", "container_ports"],
        report,
    ) else {
        return;
    };
    if let Some(policy) = choice(&fields, "published_ports", POLICIES, report) {
        firewall.published_ports = policy;
    }
    if let Some(nodes) = fields.list("allow", report) {
        firewall.allow = nodes.iter().filter_map(|node| rule(node, report)).collect();
    }
    if let Some(entry) = fields.entry("container_ports") {
        // An empty list lets a stage close what the top level opens.
        firewall.container_ports = match &entry.node.value {
            Value::List(nodes) if nodes.is_empty() => Vec::new(),
            _ => values(entry, str::parse, PORTS_HELP, report),
        };
    }
}

fn rule(node: &Node, report: &mut Report<'_>) -> Option<Rule> {
    let fields = Fields::open(
        node,
        node.place,
        "a firewall rule",
        &["ports", "from"],
        report,
    )?;
    let ports = fields.required("ports", "[443, 53/udp]", report)?;
    // A `from` without a value is an error: treating it as absent would open the ports to everyone.
    let from = fields.entries().iter().find(|entry| entry.key == "from");
    Some(Rule {
        ports: values(ports, str::parse, PORTS_HELP, report),
        from: from.map_or_else(Vec::new, |from| {
            values(
                from,
                source,
                "write 198.51.100.7, 198.51.100.0/24 or 2001:db8::/32",
                report,
            )
        }),
    })
}

fn source(text: &str) -> Result<IpNet, String> {
    match text
        .parse()
        .or_else(|_| text.parse::<IpAddr>().map(IpNet::from))
    {
        Ok(network) if network == network.trunc() => Ok(network),
        Ok(network) => Err(format!(
            "`{text}` has host bits set; the network is {}",
            network.trunc()
        )),
        Err(_) => Err(format!("`{text}` is not an address or a network")),
    }
}

/// One value, or a list of at least one.
fn values<T>(
    entry: &Entry,
    parse: fn(&str) -> Result<T, String>,
    help: &str,
    report: &mut Report<'_>,
) -> Vec<T> {
    let nodes = match &entry.node.value {
        Value::List(nodes) => &nodes[..],
        Value::Null => &[],
        _ => std::slice::from_ref(&entry.node),
    };
    if nodes.is_empty() {
        report.error(entry.place, format!("`{}` is empty", entry.key), help);
    }
    let value = |node: &Node| {
        let text = fields::text(node, &entry.key, report)?;
        parse(&text)
            .map_err(|cause| report.error(node.place, cause, help))
            .ok()
    };
    nodes.iter().filter_map(value).collect()
}
