//! `profiles`: services that are deployed only if one of their profiles is active.

use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Entry, Node, Value};

use crate::load::{self, Mode, child, items, refers_to, take};
use crate::{SourceFile, Surroundings};

/// Activates every profile.
const ALL: &str = "*";

fn of(service: &Entry) -> impl Iterator<Item = &str> {
    let list = service.node.get("profiles");
    list.into_iter()
        .flat_map(|list| items(&list.node))
        .filter_map(Node::as_text)
}

pub(crate) fn unused(whole: &Node, active: &[String]) -> Vec<String> {
    let services = whole
        .get("services")
        .map_or(&[][..], |entry| entry.node.entries());
    let is_unused = |name: &&String| {
        !["", ALL].contains(&name.as_str())
            && !services.iter().flat_map(of).any(|profile| profile == *name)
    };
    active.iter().filter(is_unused).cloned().collect()
}

/// The active profiles that no service has.
pub fn unknown(files: &[SourceFile], surroundings: &dyn Surroundings) -> Vec<String> {
    // Errors are reported when the files are mapped.
    let whole = load::all_profiles(files, Mode::Resolve(surroundings), &mut Report::new(files));
    let known = whole.zip(surroundings.profiles());
    known.map_or(Vec::new(), |(whole, active)| unused(&whole, &active))
}

/// Removes the services of other profiles, and the objects that only they use.
pub(crate) fn select(whole: &mut Node, active: &[String], report: &mut Report<'_>) {
    for name in unused(whole, active) {
        report.warn_anywhere(
            format!("no service has the profile `{name}`"),
            "check the spelling of `--profile`",
        );
    }
    let Some(Node {
        value: Value::Map(services),
        ..
    }) = child(whole, "services")
    else {
        return;
    };
    let is_active = |profile: &str| active.iter().any(|name| name == profile || name == ALL);
    let (mut enabled, disabled): (Vec<_>, Vec<_>) = services
        .drain(..)
        .partition(|service| of(service).next().is_none() || of(service).any(is_active));
    for service in &mut enabled {
        take(&mut service.node, "profiles");
    }
    services.clone_from(&enabled);
    for section in ["networks", "volumes", "secrets", "configs"] {
        let is_used = |services: &[Entry], name: &str| {
            let mut lists = services
                .iter()
                .filter_map(|service| service.node.get(section));
            lists.any(|list| refers_to(&list.node, name))
        };
        if let Some(Node {
            value: Value::Map(objects),
            ..
        }) = child(whole, section)
        {
            // Services use the default network without naming it.
            objects.retain(|Entry { key, .. }| {
                (section, key.as_str()) == ("networks", crate::network::DEFAULT)
                    || is_used(&enabled, key)
                    || !is_used(&disabled, key)
            });
        }
    }
}
