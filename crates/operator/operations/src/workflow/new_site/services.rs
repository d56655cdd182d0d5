//! Decides which services run, and which of them run only once.

use hive_compose::project::proposal::{Restart, Service};

use super::application::Application;
use super::draft::{Draft, Topic};
use super::dumps::dump;
use crate::error::Result;

/// Parts of a name or command that suggest work that ends.
const ONE_TIME: [&str; 7] = [
    "migrat",
    "seed",
    "setup",
    "init",
    "bootstrap",
    "fixture",
    "createbucket",
];

pub(super) fn has_socket(service: &Service) -> bool {
    service
        .mounts
        .iter()
        .any(|mount| mount.source.ends_with("/docker.sock"))
}

/// Whether it finds the other services through Docker, and takes the ports of hive's own proxy.
pub(super) fn is_discovering_proxy(service: &Service) -> bool {
    let mut published = service
        .ports
        .iter()
        .filter_map(|port| port.published.as_deref());
    has_socket(service) && published.any(|port| ["80", "443"].contains(&port))
}

pub(super) fn decide(
    draft: &mut Draft<'_>,
    application: &Application,
    has_domain: bool,
) -> Result<()> {
    for (name, service) in draft.services() {
        if has_domain && is_discovering_proxy(service) {
            let text = format!(
                "Service `{name}` is a proxy with Docker's socket, and hive has its own. Leave it out"
            );
            let advice = format!(
                "To do so, add `{name}` to `ignore`, and remove its entries from `volumes`."
            );
            if draft.require(text, &["yes", "no"], &advice)?.as_deref() == Some("yes") {
                leave_out(draft, name);
                continue;
            }
        }
        if has_socket(service) && !is_discovering_proxy(service) && service.ports.is_empty() {
            // The question about the socket itself stays open too.
            let text = format!(
                "Service `{name}` manages containers through Docker's socket. Leave it out"
            );
            if draft.ask(text, &["yes", "no"])?.as_deref() == Some("yes") {
                leave_out(draft, name);
                continue;
            }
        }
        let Some(runs) = restart(draft, name, service)? else {
            leave_out(draft, name);
            continue;
        };
        let origin = match application.build(&service.build) {
            Some(_) => "built from source".to_owned(),
            None if service.image.is_empty() => "no image".to_owned(),
            None => service.image.clone(),
        };
        draft.note(Topic::Services, format!("{name}: {origin}{runs}"));
        for key in &service.dispensable {
            draft.ignore.push(format!("{name}.{key}"));
            draft.note(
                Topic::Services,
                format!("{name}: `{key}` is ignored, because Swarm lacks it"),
            );
        }
        if let Some(database) = service.database {
            let line = match dump(database, &service.environment.keys().cloned().collect()) {
                Some(_) => "every night, besides its volume",
                None => "none, because its variables name no login; only its volume is backed up",
            };
            draft.note(Topic::Dumps, format!("{name}: {line}"));
        }
    }
    for name in &draft.survey.inactive {
        draft.note(
            Topic::Services,
            format!("{name}: left out, because its profile is not active; `--profile` selects one"),
        );
    }
    Ok(())
}

pub(super) fn leave_out(draft: &mut Draft<'_>, name: &str) {
    draft.ignore.push(name.to_owned());
    let lines = draft.summary.entry(Topic::Services).or_default();
    lines.retain(|line| !line.starts_with(&format!("{name}: ")));
    draft.note(Topic::Services, format!("{name}: left out"));
}

/// Returns the end of its line in the summary, or `None` to leave the service out.
fn restart<'a>(
    draft: &mut Draft<'a>,
    name: &'a str,
    service: &Service,
) -> Result<Option<&'static str>> {
    const ONCE: &str = "; runs once, when it changes";
    let all = || draft.survey.services.values();
    let words = format!("{name} {}", service.command).to_lowercase();
    let is_unused = !all().any(|other| other.depends_on.contains(name));
    let may_end = service.ports.is_empty()
        && !service.is_store
        && (ONE_TIME.iter().any(|part| words.contains(part))
            || (is_unused && all().any(|other| other.restart == Restart::Stated)));
    let (text, choices) = (
        format!("Should service `{name}` run once, always or never"),
        ["once", "always", "never"],
    );
    let response = match service.restart {
        Restart::Awaited => return Ok(Some(ONCE)),
        Restart::Never => draft.ask(text, &choices)?,
        Restart::Unstated if may_end => {
            let advice = "It has no `restart`, so Swarm starts it again each time that it ends. List it in `one_shot` to run it once, or in `ignore`.";
            draft.require(text, &choices, advice)?
        }
        Restart::Stated | Restart::Unstated => return Ok(Some("")),
    };
    Ok(match response.as_deref() {
        Some("once") => {
            draft.one_shot.push(name.to_owned());
            Some(ONCE)
        }
        Some("always") => {
            draft.set(name).always_restarts = service.restart == Restart::Never;
            Some("; restarts whenever it ends")
        }
        Some(_) => None,
        None => Some("; undecided whether it runs once"),
    })
}
