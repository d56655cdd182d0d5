//! Removes the ports that must not be published: those bound to one address, and the one behind the HTTPS proxy.

use std::collections::BTreeSet;

use hive_site::stacks::Stack;
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Entry, Node, Value};

use super::{append, text};
use crate::load::{items, take};
pub(super) use crate::service::port::is_any;

/// The well-known ports of protocols other than plain HTTP, such as SSH, mail, DNS, TLS, LDAP and databases.
pub(super) const NOT_HTTP: [u16; 27] = [
    21, 22, 25, 53, 110, 143, 389, 443, 465, 587, 636, 993, 995, 1025, 1883, 2222, 3306, 4190,
    5222, 5269, 5432, 5671, 5672, 6379, 8443, 8883, 27017,
];

/// Returns the container's port for the proxy, if the service has a domain.
pub(super) fn rewrite(service: &mut Entry, stack: &Stack, report: &mut Report<'_>) -> Option<u16> {
    let overrides = stack.overrides.get(&service.key);
    let chosen = overrides.and_then(|overrides| overrides.http_port);
    let http_port = (stack.sets(&service.key, "domain"))
        .then(|| chosen.unwrap_or_else(|| guess(service, report)));
    let (name, Some(ports)) = (&service.key, take(&mut service.node, "ports")) else {
        return http_port;
    };
    if stack.sets(name, "ports") {
        return http_port;
    }
    for mut port in items(&ports).iter().cloned() {
        if http_port.is_some() && tcp_target(&port) == http_port {
            continue;
        }
        let forward = tcp_target(&port).map_or_else(String::new, |target| {
            format!(
                ", and `hive forward {}_{name} {target}` opens the port on your machine",
                stack.name
            )
        });
        match take_address(&mut port).filter(|address| !is_any(address)) {
            None => append(&mut service.node, "ports", port),
            Some(address) => report.warn(
                port.place,
                format!("this port is not published, because Swarm cannot bind it to {address} alone"),
                format!("under `services`, give `{name}` a `domain`, or list the `ports` to publish on all hosts; `ports: []` is none{forward}"),
            ),
        }
    }
    http_port
}

/// The first port that may speak HTTP. It warns unless that is the only one, or the health check uses it too.
pub(super) fn guess(service: &Entry, report: &mut Report<'_>) -> u16 {
    let listed = |key: &str| {
        let list = service.node.get(key).into_iter();
        Vec::from_iter(
            list.flat_map(|list| items(&list.node))
                .filter_map(tcp_target),
        )
    };
    let (published, exposed, checked) = (
        listed("ports"),
        listed("expose"),
        checked_ports(&service.node),
    );
    let may_be_http = |ports: &[u16]| {
        Vec::from_iter(
            ports
                .iter()
                .copied()
                .filter(|port| !NOT_HTTP.contains(port)),
        )
    };
    let mut candidates = may_be_http(&published);
    let mut port = candidates.first().copied();
    if port.is_none() {
        candidates = may_be_http(&exposed);
        let mut preferred = [80].iter().chain(&checked).chain(&candidates);
        port = preferred.find(|port| candidates.contains(port)).copied();
    }
    let port = port.or(published.first().copied()).unwrap_or(80);
    let is_only = !candidates.is_empty() && candidates.iter().all(|other| *other == port);
    if !is_only && !checked.contains(&port) {
        let named = BTreeSet::from_iter([published, exposed, checked].concat());
        let named = match named.is_empty() {
            true => "no port".to_owned(),
            false => Vec::from_iter(named.iter().map(u16::to_string)).join(", "),
        };
        let name = &service.key;
        report.warn(
            service.place,
            format!("the proxy forwards to port {port} of service `{name}`, which is a guess: the file names {named}"),
            format!("under `services`, give `{name}` the `http_port` on which it serves plain HTTP"),
        );
    }
    port
}

/// The ports of the health check's addresses, such as `http://web/` or `localhost:3000`.
fn checked_ports(service: &Node) -> Vec<u16> {
    let test = service
        .get("healthcheck")
        .and_then(|check| check.node.get("test"));
    let arguments = test
        .into_iter()
        .flat_map(|test| items(&test.node))
        .filter_map(Node::as_text);
    let words = arguments.flat_map(|argument| argument.split([' ', '\'', '"', '(', ')']));
    let port = |word: &str| {
        let url = word.strip_prefix("http://");
        let address = url.unwrap_or(word).split('/').next()?;
        let (host, port) = address.rsplit_once(':').unwrap_or((address, "80"));
        (url.is_some() || ["localhost", "127.0.0.1"].contains(&host)).then(|| port.parse().ok())?
    };
    words.filter_map(port).collect()
}

pub(super) fn tcp_target(port: &Node) -> Option<u16> {
    let target = match port.as_text() {
        Some(short) => short.trim_end_matches("/tcp").rsplit(':').next(),
        None => {
            text(port, "target").filter(|_| matches!(text(port, "protocol"), None | Some("tcp")))
        }
    };
    target?.parse().ok()
}

pub(super) fn take_address(port: &mut Node) -> Option<String> {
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
