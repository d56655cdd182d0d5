//! The nftables rules for the `firewall` setting.

use hive_inventory::firewall::{Firewall, Ports, PublishedPorts};
use ipnet::IpNet;

/// The rules; `None` if the setting changes nothing.
pub(super) fn rules(firewall: &Firewall) -> Option<String> {
    let containers = firewall.container_ports.iter().flat_map(|ports| {
        let ports = port_match("th dport", ports);
        [
            format!("insert rule inet hive containers {ports} accept\n"),
            format!("add rule inet hive peers {ports} accept\n"),
        ]
    });
    let unknown_peers = ["ip saddr != @peers4", "ip6 saddr != @peers6"]
        .into_iter()
        .filter(|_| firewall.peers_only)
        .map(|source| {
            format!("insert rule inet hive input tcp dport 2378 iifname != \"lo\" {source} drop\n")
        });
    let rules: String = containers
        .chain(unknown_peers)
        .chain(outside(firewall))
        .collect();
    (!rules.is_empty()).then_some(rules)
}

/// The rules for sources other than containers.
fn outside(firewall: &Firewall) -> Vec<String> {
    if firewall.allow.is_empty() && firewall.published_ports == PublishedPorts::Public {
        return Vec::new();
    }
    // Docker has translated a published port by the time it is forwarded, so match the original one.
    let published = |ports| port_match("ct original proto-dst", ports);
    let mut rules = vec![
        "published ip saddr @peers4 meta mark != @unproven return".to_owned(),
        "published ip6 saddr @peers6 return".to_owned(),
    ];
    rules.extend(
        firewall
            .private
            .iter()
            .map(|network| format!("published {}return", source_match(network))),
    );
    for rule in &firewall.allow {
        let everyone = rule.from.is_empty().then(String::new);
        for source in rule.from.iter().map(source_match).chain(everyone) {
            for ports in &rule.ports {
                rules.push(format!(
                    "input {source}{} accept",
                    port_match("th dport", ports)
                ));
                rules.push(format!("published {source}{} return", published(ports)));
            }
        }
    }
    let named = firewall.allow.iter().flat_map(|rule| &rule.ports);
    rules.extend(named.map(|ports| format!("published {} drop", published(ports))));
    match firewall.published_ports {
        PublishedPorts::Public => {}
        PublishedPorts::Below10000 => rules.extend(["tcp", "udp", "sctp"].map(|protocol| {
            format!("published meta l4proto {protocol} ct original proto-dst >= 10000 drop")
        })),
        PublishedPorts::Private => rules.push("published drop".into()),
    }
    rules
        .iter()
        .map(|rule| format!("add rule inet hive {rule}\n"))
        .collect()
}

fn source_match(network: &IpNet) -> String {
    match network {
        IpNet::V4(network) => format!("ip saddr {network} "),
        IpNet::V6(network) => format!("ip6 saddr {network} "),
    }
}

fn port_match(field: &str, Ports { range, protocol }: &Ports) -> String {
    match (range.start(), range.end()) {
        (first, last) if first == last => format!("meta l4proto {protocol} {field} {first}"),
        (first, last) => format!("meta l4proto {protocol} {field} {first}-{last}"),
    }
}
