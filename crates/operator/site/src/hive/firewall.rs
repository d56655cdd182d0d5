//! Reads the `firewall` section.

use std::net::IpAddr;

use hive_inventory::firewall::{Firewall, PublishedPorts, Rule};
use ipnet::IpNet;

use super::sealed::choice;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::Report;
use crate::yaml::tree::{Entry, Node, Value};

const PORTS_HELP: &str = "write 443, 53/udp or 8000-8010";
const POLICIES: &[(&str, PublishedPorts)] = &[
    ("public", PublishedPorts::Public),
    ("below-10000", PublishedPorts::Below10000),
    ("private", PublishedPorts::Private),
];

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
