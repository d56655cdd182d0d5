//! Reads `domain`, `http_port`, `http_protocol` and `caddy` of a service.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::domain::{self, Route};
use super::settings::{Certificates, Settings};
use super::{DOMAIN_LABEL, NETWORK, syntax};
use crate::service::attributes::Draft;
use crate::service::model::{
    EndpointMode, FailureAction, Image, MountKind, PublishMode, Service, UpdateOrder, Volume,
    VolumeKind,
};
use crate::service::ports::Wanted;
use crate::service::values;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::{Place, Report};
use crate::yaml::tree::{Node, Value};

/// For a stopping task to finish its requests.
const STOP_GRACE_PERIOD: Duration = Duration::from_secs(30);

/// Let's Encrypt issues this many for a registered domain at once, and then one after each interval.
const NEW_CERTIFICATES: usize = 50;
const REFILL_MINUTES: usize = 202;

/// Directives that apply to a whole site, and that Caddy rejects among a service's request handlers.
const SITE_DIRECTIVES: [&str; 4] = ["bind", "handle_errors", "log", "tls"];

/// How the proxy talks to a service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Protocol {
    #[default]
    Http1,
    Http1KeepAlive,
    H2c,
}

/// What the proxy forwards to one service.
pub(crate) struct Routes {
    pub(super) service: String,
    pub(super) place: Place,
    pub(super) routes: Vec<(Route, Place)>,
    pub(super) port: u64,
    pub(super) protocol: Protocol,
    pub(super) endpoint_mode: EndpointMode,
    /// Raw Caddy directives.
    pub(super) directives: String,
}

/// Whether a value of `domain` is more than a way to write that there is none.
pub(crate) fn names_domain(node: &Node) -> bool {
    match &node.value {
        Value::Null | Value::Bool { value: false, .. } => false,
        Value::Text(text) => !text.is_empty(),
        Value::List(items) => items.iter().any(names_domain),
        _ => true,
    }
}

/// Returns `None` if the service has no domain on this stage.
pub(crate) fn read(
    fields: &Fields<'_>,
    service: &mut Service,
    ports: &[Wanted],
    report: &mut Report<'_>,
) -> Option<Routes> {
    if !fields.entries().iter().any(|entry| entry.key == "domain") {
        for entry in ["http_port", "http_protocol", "caddy"]
            .into_iter()
            .filter_map(|key| fields.entry(key))
        {
            report.warn(
                entry.place,
                format!("`{}` is ignored without `domain`", entry.key),
                "add it, such as `domain: www.example.com`",
            );
        }
    }
    let (entry, mut routes) = (fields.entry("domain")?, Vec::new());
    for item in values::items(&entry.node, "domain", report) {
        if !names_domain(item) {
            continue;
        }
        if let Value::Bool { .. } = item.value {
            let message = format!("`domain` cannot be {}", item.kind());
            report.error(
                item.place,
                message,
                "write a name, such as `www.example.com`",
            );
            continue;
        }
        let Some(text) = fields::text(item, "domain", report) else {
            continue;
        };
        match Route::parse(&text) {
            Ok(route) => routes.push((route, item.place)),
            Err(reason) => report.error(
                item.place,
                format!("invalid `domain`: {reason}"),
                reason.help(),
            ),
        }
    }
    let of_file = service.stack.as_ref().and_then(|member| member.http_port);
    let port = (fields.whole("http_port", 1..=65535, report)).or(of_file.map(u64::from));
    let protocol = protocol(fields, report);
    let directives = directives(fields, report);
    routes.first()?;
    if fields.entry("http_port").is_none()
        && port.is_none()
        && let Some(port) = other_port(service, ports)
    {
        report.warn(
            entry.place,
            format!(
                "the proxy forwards to port 80 of service `{}`, whose definition names only other ports, such as {port}",
                service.name
            ),
            format!("add `http_port: {port}`, or `http_port: 80` if that is right"),
        );
    }
    if service
        .healthcheck
        .as_ref()
        .is_none_or(|check| check.test == ["NONE"])
    {
        report.warn(
            entry.place,
            format!(
                "service `{}` has no `healthcheck`, so a new task gets requests before it is ready",
                service.name
            ),
            "add one; `healthcheck: {}` states that the image has its own",
        );
    }
    service.stop_grace_period.get_or_insert(STOP_GRACE_PERIOD);
    let names = Vec::from_iter(routes.iter().map(|(route, _)| route.to_string()));
    service.labels.insert(DOMAIN_LABEL.into(), names.join(" "));
    Some(Routes {
        service: service.name.clone(),
        place: entry.place,
        routes,
        port: port.unwrap_or(80),
        protocol,
        endpoint_mode: service.endpoint_mode,
        directives,
    })
}

fn protocol(fields: &Fields<'_>, report: &mut Report<'_>) -> Protocol {
    let protocols = [
        ("http1", Protocol::Http1),
        ("http1-keepalive", Protocol::Http1KeepAlive),
        ("h2c", Protocol::H2c),
    ];
    let Some(entry) = fields.entry("http_protocol") else {
        return Protocol::default();
    };
    // The nearest spelling would pass the check and break the service.
    let written = entry
        .node
        .as_text()
        .unwrap_or_default()
        .to_ascii_lowercase();
    let help = match written.replace(['/', '.', '-', '_'], "").as_str() {
        "http2" | "http20" | "http2c" | "h2" | "grpc" => {
            "write `h2c`, which is HTTP/2 without TLS and what gRPC needs"
        }
        "https" | "http1s" | "tls" | "ssl" | "grpcs" => {
            "the proxy does not use TLS to a service; set `http_port` to the service's port for plain HTTP"
        }
        "http3" | "h3" | "quic" | "tcp" | "udp" | "fastcgi" | "fcgi" | "uwsgi" => {
            "the proxy speaks only HTTP/1.1 and HTTP/2 to a service; publish other protocols with `ports`"
        }
        "ws" | "wss" | "websocket" | "websockets" => "remove it; WebSockets need no setting",
        _ => {
            return values::choice(fields, "http_protocol", &protocols, report).unwrap_or_default();
        }
    };
    let message = format!(
        "`http_protocol` must be one of http1, http1-keepalive, h2c, found {}",
        entry.node.kind()
    );
    report.error(entry.node.place, message, help);
    Protocol::default()
}

fn directives(fields: &Fields<'_>, report: &mut Report<'_>) -> String {
    let Some((entry, text)) = fields.entry("caddy").zip(fields.text("caddy", report)) else {
        return String::new();
    };
    match syntax::statements(&text) {
        Err(cause) => report.error(
            entry.place,
            format!("invalid `caddy`: {cause}"),
            syntax::HELP,
        ),
        Ok(statements) => {
            let names = statements.iter().map(syntax::Statement::name);
            for name in names.filter(|name| SITE_DIRECTIVES.contains(name)) {
                report.error(
                    entry.place,
                    format!(
                        "`caddy` takes only request handlers, and `{name}` applies to a whole site"
                    ),
                    "remove it, or write the site in `sites` of `hive_https` instead of `domain`",
                );
            }
        }
    }
    text
}

/// A port that the definition names in `expose`, `ports` or the health check, unless it also names port 80.
fn other_port(service: &Service, ports: &[Wanted]) -> Option<u16> {
    let mut named = Vec::new();
    let leading_number = |text: &str| {
        text.split(|c: char| !c.is_ascii_digit())
            .next()?
            .parse::<u16>()
            .ok()
    };
    for word in service.healthcheck.iter().flat_map(|check| &check.test) {
        for host in ["localhost", "127.0.0.1"] {
            // A URL without a port means port 80.
            let port = |rest: &str| {
                rest.strip_prefix([':', '/'])
                    .and_then(leading_number)
                    .unwrap_or(80)
            };
            named.extend(word.split(host).skip(1).map(port));
        }
    }
    if let Image::Built { build, .. } = &service.image {
        named.extend(build.expose.iter().filter_map(|port| leading_number(port)));
    }
    named.extend(ports.iter().map(|port| port.target));
    named.first().copied().filter(|_| !named.contains(&80))
}

/// Reports routes that are taken, and names for which ACME cannot issue a certificate.
pub(super) fn check(all: &[&Routes], settings: &Settings, report: &mut Report<'_>) {
    check_number(all, settings, report);
    let mut owners = BTreeMap::new();
    for Routes {
        service, routes, ..
    } in all
    {
        for (route, place) in routes {
            if let Some(owner) = owners.insert(route, service) {
                report.error(
                    *place,
                    format!("`{route}` is already routed to service `{owner}`"),
                    "remove one of them, or add a path",
                );
            }
            if route.host.starts_with('*') && settings.certificates == Certificates::Acme {
                report.error(
                    *place,
                    format!(
                        "the proxy cannot get a wildcard certificate for `{}` by ACME",
                        route.host
                    ),
                    "list the names, or set `certificates: secret` in `hive_https`",
                );
            } else if let Some((message, help)) = settings.refusal(&route.host) {
                report.warn(*place, message, help);
            }
            if settings.has_site(&[&route.host, &format!("https://{}", route.host)]) {
                report.error(
                    *place,
                    format!("`{}` is also a site in `sites` of `hive_https`", route.host),
                    "remove one of them",
                );
            }
        }
    }
}

/// Warns where a registered domain gets more names than Let's Encrypt certifies at once.
fn check_number(all: &[&Routes], settings: &Settings, report: &mut Report<'_>) {
    let Some(first) = all.first().filter(|_| settings.uses_lets_encrypt()) else {
        return;
    };
    let own = settings.managed_sites().into_iter();
    let routes = all.iter().flat_map(|routes| &routes.routes);
    let routes = routes.map(|(route, place)| (route.host.clone(), *place));
    let mut domains = BTreeMap::<_, (BTreeSet<_>, _)>::new();
    for (host, place) in own.map(|host| (host, first.place)).chain(routes) {
        if domain::is_public(&host) {
            let entry = domains.entry(domain::registered(&host));
            let (names, last) = entry.or_insert((BTreeSet::new(), place));
            names.insert(host);
            *last = place;
        }
    }
    for (domain, (names, place)) in domains {
        if let Some(more @ 1..) = names.len().checked_sub(NEW_CERTIFICATES) {
            report.warn(
                place,
                format!(
                    "`{domain}` has {} names, and Let's Encrypt issues {NEW_CERTIFICATES} new certificates for a domain at once; the others take up to {} hours",
                    names.len(),
                    (more * REFILL_MINUTES).div_ceil(60)
                ),
                "renewals are exempt; add new names over time, or use a wildcard certificate with `certificates: secret` in `hive_https`",
            );
        }
    }
}

/// Connects a service to the proxy, and fills in the update settings that it leaves unset.
pub(super) fn apply_defaults(
    Draft { service, ports, .. }: &mut Draft,
    volumes: &BTreeMap<String, Volume>,
) {
    if !service.networks.iter().any(|name| name == NETWORK) {
        service.networks.push(NETWORK.into());
    }
    // A published application migrates its data when it starts, so older code must neither keep running nor return.
    if service.stack.is_some() {
        return;
    }
    let has_own_data = service.mounts.iter().any(|mount| {
        mount.kind == MountKind::Volume
            && match volumes.get(&mount.source).map(|volume| &volume.kind) {
                Some(VolumeKind::Drbd { .. }) => true,
                Some(VolumeKind::Nfs { .. }) => false,
                // On a stage with one node, a mirrored volume is a local one.
                _ => !mount.read_only && !mount.source.is_empty(),
            }
    });
    let has_host_port = ports.iter().any(|port| port.mode == PublishMode::Host);
    let order =
        match has_own_data || has_host_port || service.placement.max_replicas_per_node.is_some() {
            true => UpdateOrder::StopFirst,
            false => UpdateOrder::StartFirst,
        };
    let update = service.update.get_or_insert_default();
    // The failed version may have migrated the data.
    if !has_own_data {
        update.failure_action.get_or_insert(FailureAction::Rollback);
    }
    let order = *update.order.get_or_insert(order);
    service
        .rollback
        .get_or_insert_default()
        .order
        .get_or_insert(order);
}
