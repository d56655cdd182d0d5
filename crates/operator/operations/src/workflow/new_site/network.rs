//! Decides who reaches the application: the domain's route, the published ports and its public address.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use hive_compose::project::local_urls;
use hive_compose::project::proposal::{Port, Restart, Service, Survey};

use super::draft::{Draft, Topic};
use super::services::{is_discovering_proxy, leave_out};
use crate::error::{Result, Usage};

/// The ports of the HTTPS proxy.
const PROXY_PORTS: [&str; 2] = ["80", "443"];
/// The firewall closes the published ports from here up.
const FIRST_CLOSED_PORT: u16 = 10000;

/// Parts of the names of services that take no requests.
const BACKGROUND: [&str; 5] = ["worker", "cron", "queue", "scheduler", "runner"];

type Named<'a> = (&'a str, &'a Service);

/// `chosen` is the service that gets the `domain`, if the operator has named it.
pub(super) fn decide(
    draft: &mut Draft<'_>,
    domain: Option<&str>,
    chosen: Option<&str>,
) -> Result<()> {
    let mut route = None;
    if let Some(domain) = domain {
        match web_service(draft, domain, chosen)? {
            Some((name, service)) => {
                route = Some((name, add_route(draft, (name, service), domain)?));
                replace_proxies(draft, name)?;
                addresses(draft, service, domain)?;
            }
            None => draft.note(Topic::Route, format!("https://{domain}: undecided")),
        }
    }
    for (name, service) in draft.services() {
        let (mut kept, mut is_changed) = (Vec::new(), false);
        for port in &service.ports {
            let is_routed =
                route.is_some_and(|(web, target)| web == name && port.target == Some(target));
            let reach = match is_routed {
                true => Some("reached only through the domain"),
                false => closed(
                    draft,
                    (name, service),
                    port,
                    domain.is_some(),
                    route.is_some(),
                )?,
            };
            if reach.is_none() {
                kept.push(port.text.clone());
                allow(draft, port);
            } else if !is_routed {
                is_changed = true;
                let attributes = draft.set(name);
                attributes.closed_port = attributes.closed_port.or(port.target);
            }
            let reach = reach.unwrap_or("published to everybody who reaches a server");
            draft.note(Topic::Ports, format!("{name} {}: {reach}", port.text));
        }
        // The list also keeps a port that a later commit adds from being published.
        if is_changed || domain.is_some() {
            draft.set(name).ports = Some(kept);
        }
    }
    Ok(())
}

/// Offers to leave out the other services that serve only HTTP and HTTPS, which nobody would reach.
fn replace_proxies(draft: &mut Draft<'_>, web: &str) -> Result<()> {
    for (name, service) in draft.services() {
        let targets = Vec::from_iter(service.ports.iter().filter_map(|port| port.target));
        let is_proxy =
            targets.contains(&443) && targets.iter().all(|port| [80, 443].contains(port));
        if name != web && is_proxy && !is_discovering_proxy(service) {
            let text = format!("hive's proxy takes the place of service `{name}`. Leave it out");
            let advice = format!(
                "To do so, add `{name}` to `ignore`, and remove its entries from `volumes`."
            );
            if draft.require(text, &["yes", "no"], &advice)?.as_deref() == Some("yes") {
                leave_out(draft, name);
            }
        }
    }
    Ok(())
}

/// Why a port is not published, unless it is.
fn closed(
    draft: &mut Draft<'_>,
    (name, service): Named<'_>,
    port: &Port,
    has_domain: bool,
    is_routed: bool,
) -> Result<Option<&'static str>> {
    let Some(published) = port.published.as_deref() else {
        return Ok(Some(
            "not published, because the file names no port of the host",
        ));
    };
    Ok(if port.is_private {
        Some("not published, because the file binds it to one address")
    } else if service.is_store || port.is_of_store() {
        Some("not published, because it leads to a data store")
    } else if !has_domain {
        None
    } else if PROXY_PORTS.contains(&published) || matches!(port.target, Some(443 | 8443)) {
        Some("not published, because hive's proxy serves HTTP and HTTPS")
    } else if !is_routed && port.may_be_http() {
        Some("not published")
    } else {
        let text = format!(
            "Publish port {} of service `{name}` to everybody",
            port.text
        );
        let rule = rule(port).map(|rule| {
            format!(", and add `allow: [{{ports: [{rule}]}}]` to `firewall` in hive.yml")
        });
        let advice = format!(
            "It is closed. To publish it, add it to `ports` of `{name}`{}.",
            rule.unwrap_or_default()
        );
        match draft.require(text, &["no", "yes"], &advice)?.as_deref() {
            Some("yes") => None,
            Some(_) => Some("not published"),
            None => Some("not published until you decide"),
        }
    })
}

/// The entry of `firewall.allow` that a published port needs.
fn rule(port: &Port) -> Option<String> {
    let published = port.published.as_deref()?;
    let last: u16 = published.rsplit('-').next()?.parse().ok()?;
    let protocol = port
        .text
        .split_once('/')
        .map_or("tcp", |(_, protocol)| protocol);
    (last >= FIRST_CLOSED_PORT).then(|| format!("{published}/{protocol}"))
}

fn allow(draft: &mut Draft<'_>, port: &Port) {
    draft.allowed_ports.extend(rule(port));
}

fn web_service<'a>(
    draft: &mut Draft<'a>,
    domain: &str,
    chosen: Option<&str>,
) -> Result<Option<Named<'a>>> {
    let is_candidate = |(name, service): &Named<'_>| {
        let is_one_shot =
            service.restart == Restart::Awaited || draft.one_shot.iter().any(|it| it == name);
        !service.is_store && !is_one_shot && !is_discovering_proxy(service)
    };
    let mut candidates = Vec::from_iter(draft.services().filter(is_candidate));
    let response = match (chosen, evident(draft.survey, &candidates)) {
        (Some(name), _) => Some(name.to_owned()),
        (None, Some(found)) => return Ok(Some(found)),
        (None, None) => {
            if candidates.is_empty() {
                candidates.extend(draft.services());
            }
            let names = Vec::from_iter(candidates.iter().map(|(name, _)| *name));
            let advice = format!(
                "Give one of {} `domain: {domain}` and its `http_port` under `services`.",
                names.join(", ")
            );
            draft.require(format!("Which service gets {domain}"), &names, &advice)?
        }
    };
    let find = |name: String| {
        draft
            .services()
            .find(|(other, _)| *other == name)
            .ok_or_else(|| {
                let names = Vec::from_iter(draft.services().map(|(name, _)| name)).join(", ");
                Usage(format!(
                    "the application has no service `{name}`; it has {names}"
                ))
                .into()
            })
    };
    response.map(find).transpose()
}

/// The only service that can be meant. A console beside the application is not, even if only it publishes a port.
fn evident<'a>(survey: &Survey, candidates: &[Named<'a>]) -> Option<Named<'a>> {
    let only = |is_match: &dyn Fn(&Service) -> bool| {
        let mut matching = candidates.iter().filter(|(_, service)| is_match(service));
        matching
            .next()
            .copied()
            .filter(|_| matching.next().is_none())
    };
    if let Some(found) = only(&|_| true).or(only(&|service| service.is_routed)) {
        return Some(found);
    }
    let (name, web) = only(&|service| service.ports.iter().any(Port::may_be_http))?;
    // A bundled proxy with its own TLS would redirect hive's requests forever.
    let has_tls = web.ports.iter().any(|port| port.target == Some(443));
    let (mut behind, mut pending) = (BTreeSet::new(), vec![name]);
    while let Some(next) = pending.pop() {
        if let Some(service) = survey.services.get(next).filter(|_| behind.insert(next)) {
            pending.extend(service.depends_on.iter().map(String::as_str));
        }
    }
    let is_related = |(other, service): &Named<'_>| {
        let is_twin = (&service.image, &service.build) == (&web.image, &web.build);
        let shares_data = service
            .mounts
            .iter()
            .any(|own| web.mounts.iter().any(|it| it.source == own.source));
        let is_background = BACKGROUND.iter().any(|part| other.contains(part));
        *other == name
            || is_background
            || (!has_tls && shares_data)
            || is_twin
            || service.depends_on.contains(name)
            || (!has_tls && behind.contains(other))
    };
    candidates.iter().all(is_related).then_some((name, web))
}

/// Returns the container's port, which may be a guess.
fn add_route<'a>(draft: &mut Draft<'a>, (name, service): Named<'a>, domain: &str) -> Result<u16> {
    let port = match service.is_http_port_known {
        true => Some(service.http_port),
        false => {
            let text =
                format!("On which port of its container does service `{name}` serve plain HTTP");
            let advice = format!(
                "Write it as `http_port` of `{name}`; {} is only a guess.",
                service.http_port
            );
            draft
                .require(text, &[], &advice)?
                .and_then(|port| port.parse().ok())
        }
    };
    let attributes = draft.set(name);
    (attributes.domain, attributes.http_port) = (Some(domain.to_owned()), port);
    let target = port.map_or("an undecided port".into(), |port| format!("port {port}"));
    draft.note(
        Topic::Route,
        format!("https://{domain}: {target} of {name}"),
    );
    if !service.has_health_check {
        draft.note(Topic::Route, format!("the file has no health check for {name}, so a task gets requests at once unless its image has one"));
    }
    Ok(port.unwrap_or(service.http_port))
}

fn addresses(draft: &mut Draft<'_>, routed: &Service, domain: &str) -> Result<()> {
    // Services that share a variable file share the response.
    let mut responses = BTreeMap::new();
    for url in local_urls::find(draft.survey, routed, domain) {
        let (service, name) = (url.service, url.name);
        if draft.ignore.iter().any(|other| other == service) {
            continue;
        }
        let mut state = format!("names {}", url.host);
        if let Some(proposed) = url.proposed {
            let text = format!("Change {name} from {} to {proposed}", url.value);
            let response = match responses.entry(text.clone()) {
                Entry::Vacant(entry) => entry.insert(draft.ask(text, &["yes", "no"])?),
                Entry::Occupied(entry) => entry.into_mut(),
            };
            let value = match response.as_deref() {
                Some("yes") => Some(proposed.clone()),
                Some(_) => Some(url.value.to_owned()),
                None => None,
            };
            state = match &value {
                Some(value) => format!("is {value}"),
                None => format!("{state}, and probably has to be {proposed}"),
            };
            draft
                .set(service)
                .environment
                .extend(value.map(|value| (name.to_owned(), value)));
        }
        draft.note(Topic::Addresses, format!("{service}: {name} {state}"));
    }
    Ok(())
}
