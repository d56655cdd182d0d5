//! Reads `domain`, `http_port` and `caddy` of a service.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use super::NETWORK;
use super::settings::{Certificates, Settings};
use crate::service::attributes::Draft;
use crate::service::model::{
    FailureAction, MountKind, PublishMode, Service, UpdateOrder, Volume, VolumeKind,
};
use crate::service::values;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::{Place, Report};

/// Shows a service's routes in plans and in `docker service inspect`.
const LABEL: &str = "hive.domain";
/// For a stopping task to finish its requests.
const STOP_GRACE_PERIOD: Duration = Duration::from_secs(30);

/// A host name and a path prefix. Both are lowercase, and contain nothing that the Caddyfile interprets.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route {
    pub host: String,
    /// Empty, or with a leading and no trailing slash.
    pub path: String,
}

impl Route {
    /// Fails with the reason.
    fn parse(text: &str) -> Result<Self, &'static str> {
        let text = text.trim().trim_end_matches('/').to_ascii_lowercase();
        let (host, path) = text.split_at(text.find('/').unwrap_or(text.len()));
        let host = host.strip_suffix('.').unwrap_or(host);
        let has_only = |text: &str, others: &[u8]| {
            text.bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte))
        };
        let is_label = |label: &str| {
            (1..=63).contains(&label.len())
                && has_only(label, b"-")
                && label.trim_matches('-') == label
        };
        let is_segment =
            |segment: &str| !["", ".", ".."].contains(&segment) && has_only(segment, b"-._~@");
        let name = host.strip_prefix("*.").unwrap_or(host);
        if host.contains(':') {
            Err("it has a scheme or a port")
        } else if !host.is_ascii() {
            Err("an international name must be in its `xn--` form")
        } else if host.len() > 253
            || !name.split('.').all(is_label)
            || !name.contains(char::is_alphabetic)
        {
            Err("it does not start with a host name")
        } else if !path.split('/').skip(1).all(is_segment) {
            Err("a path's segments may have only letters, digits and `-._~@`")
        } else {
            Ok(Self {
                host: host.into(),
                path: path.into(),
            })
        }
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.host, self.path)
    }
}

/// What the proxy forwards to one service.
pub(crate) struct Routes {
    pub(super) service: String,
    pub(super) place: Place,
    pub(super) routes: Vec<(Route, Place)>,
    pub(super) port: u64,
    /// Raw Caddy directives.
    pub(super) directives: String,
}

/// Returns `None` if the service has no domain on this stage.
pub(crate) fn read(
    fields: &Fields<'_>,
    service: &mut Service,
    report: &mut Report<'_>,
) -> Option<Routes> {
    if !fields.entries().iter().any(|entry| entry.key == "domain") {
        for entry in ["http_port", "caddy"]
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
        let Some(text) = fields::text(item, "domain", report).filter(|text| !text.is_empty())
        else {
            continue;
        };
        match Route::parse(&text) {
            Ok(route) => routes.push((route, item.place)),
            Err(reason) => report.error(
                item.place,
                format!("invalid `domain`: {reason}"),
                "write `www.example.com`, `example.com/api`, or a list of such names",
            ),
        }
    }
    let port = fields.whole("http_port", 1..=65535, report).unwrap_or(80);
    let directives = fields.text("caddy", report).unwrap_or_default();
    routes.first()?;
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
    if fields.entry("stop_grace_period").is_none() {
        service.stop_grace_period = STOP_GRACE_PERIOD;
    }
    let names = Vec::from_iter(routes.iter().map(|(route, _)| route.to_string()));
    service.labels.insert(LABEL.into(), names.join(" "));
    Some(Routes {
        service: service.name.clone(),
        place: entry.place,
        routes,
        port,
        directives,
    })
}

/// Reports routes that are taken, and names for which ACME cannot issue a certificate.
pub(super) fn check(all: &[&Routes], settings: &Settings, report: &mut Report<'_>) {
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
            }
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
    update.failure_action.get_or_insert(FailureAction::Rollback);
    let order = *update.order.get_or_insert(order);
    service
        .rollback
        .get_or_insert_default()
        .order
        .get_or_insert(order);
}
