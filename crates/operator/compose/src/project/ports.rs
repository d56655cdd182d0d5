//! Removes the ports that must not be published: those bound to one address, and the one behind the HTTPS proxy.

use std::net::IpAddr;

use hive_site::stacks::Stack;
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Entry, Node, Value};

use super::{append, text};
use crate::load::{items, take};

/// Returns the container's port for the proxy, if the service has a domain and ports.
pub(super) fn rewrite(service: &mut Entry, stack: &Stack, report: &mut Report<'_>) -> Option<u16> {
    let (name, ports) = (&service.key, take(&mut service.node, "ports")?);
    let chosen = stack
        .overrides
        .get(name)
        .and_then(|overrides| overrides.http_port);
    let http_port = chosen.or_else(|| items(&ports).iter().find_map(tcp_target));
    let http_port = http_port.filter(|_| stack.sets(name, "domain"));
    if stack.sets(name, "ports") {
        return http_port;
    }
    for mut port in items(&ports).iter().cloned() {
        if http_port.is_some() && tcp_target(&port) == http_port {
            continue;
        }
        let is_any = |address: &String| {
            let parsed = address.trim_matches(['[', ']']).parse::<IpAddr>();
            address.is_empty() || parsed.is_ok_and(|ip| ip.is_unspecified())
        };
        match take_address(&mut port).filter(|address| !is_any(address)) {
            None => append(&mut service.node, "ports", port),
            Some(address) => report.warn(
                port.place,
                format!("this port is not published, because Swarm cannot bind it to {address} alone"),
                format!("under `services`, give `{name}` a `domain`, or list the `ports` to publish on all hosts; `ports: []` is none"),
            ),
        }
    }
    http_port
}

fn tcp_target(port: &Node) -> Option<u16> {
    let target = match port.as_text() {
        Some(short) => short.trim_end_matches("/tcp").rsplit(':').next(),
        None => {
            text(port, "target").filter(|_| matches!(text(port, "protocol"), None | Some("tcp")))
        }
    };
    target?.parse().ok()
}

fn take_address(port: &mut Node) -> Option<String> {
    let Value::Text(short) = &mut port.value else {
        take(port, "name");
        take(port, "app_protocol");
        let address = take(port, "host_ip")?;
        return Some(
            address
                .as_text()
                .map_or_else(|| address.kind(), str::to_owned),
        );
    };
    let (colon, _) = short.rmatch_indices(':').nth(1)?;
    let address = short[..colon].to_owned();
    short.drain(..=colon);
    Some(address)
}
