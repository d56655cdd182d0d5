//! The entries of the stack's `volumes` that name a path in a container: an image's `VOLUME`, or a volume without a name.

use std::collections::BTreeMap;
use std::path::Path;

use hive_site::stacks::{Stack, Storage};
use hive_site::yaml::report::Report;
use hive_site::yaml::spelling;
use hive_site::yaml::tree::{Entry, Node, Value};
use serde_json::json;

use super::mounts::{Mount, canonical, define_external, slug};
use super::{Facts, append, text};
use crate::load::{child, items};
use crate::stack::scoped;

pub(super) struct ImageVolume<'s> {
    /// In [`Stack::storage`].
    pub key: &'s String,
    pub service: String,
    /// Docker's name, unless the data is discarded.
    pub name: Option<String>,
    target: String,
    is_mirrored: bool,
}

fn mounts(service: &Entry) -> &[Node] {
    service
        .node
        .get("volumes")
        .map_or(&[], |list| items(&list.node))
}

/// The target of a volume without a name.
pub(super) fn anonymous(item: &Node) -> Option<&Path> {
    let target = match item.as_text() {
        Some(short) => Some(short).filter(|short| !short.contains(':')),
        None => text(item, "target")
            .filter(|_| text(item, "type") == Some("volume") && Mount::parse(item).is_none()),
    };
    target.map(Path::new)
}

/// The keys `SERVICE:PATH`, and a `PATH` that is not mounted from the hosts and can mean only one service.
pub(super) fn find<'s>(
    whole: &Node,
    stack: &'s Stack,
    report: &mut Report<'_>,
) -> Vec<ImageVolume<'s>> {
    let services = whole
        .get("services")
        .map_or(&[][..], |all| all.node.entries());
    let mut found: Vec<ImageVolume<'_>> = Vec::new();
    for (key, storage) in &stack.storage {
        let (service, target) = match key
            .split_once(':')
            .filter(|(_, path)| path.starts_with('/'))
        {
            Some((name, path)) => match services.iter().find(|service| service.key == name) {
                Some(service) => (service, canonical(path)),
                None => {
                    let message = format!(
                        "`volumes` lists `{key}`, but stack `{}` has no service `{name}`",
                        stack.name
                    );
                    report.error_anywhere(
                        message,
                        spelling::advice(name, services.iter().map(|service| &service.key)),
                    );
                    continue;
                }
            },
            None => match only_service(services, key) {
                Some(service) => (service, canonical(key)),
                None => continue,
            },
        };
        let mut named = mounts(service).iter().filter_map(Mount::parse);
        if let Some(mount) = named.find(|mount| Path::new(mount.target) == Path::new(&target)) {
            let message = format!(
                "service `{}` already mounts `{}` at {target}",
                service.key, mount.source
            );
            report.error_anywhere(
                message,
                format!("list it in `volumes` as `{}`", mount.source),
            );
        } else if found
            .iter()
            .any(|other| other.service == service.key && other.target == target)
        {
            let message = format!(
                "`volumes` lists {target} of service `{}` twice",
                service.key
            );
            report.error_anywhere(message, "remove one entry");
        } else if *storage == Storage::Files {
            let message =
                format!("`{key}` is a path in a container, so the site has no `files` for it");
            report.error_anywhere(message, "write a size to mirror it, `local` for a cache, or `none` to discard it with each task");
        }
        let name = match storage {
            Storage::Mirrored(Some(name)) => Some(name.clone()),
            Storage::Mirrored(None) | Storage::Local => Some(scoped(
                &stack.name,
                &format!("{}_{}", service.key, slug(&target)),
            )),
            Storage::Files | Storage::None => None,
        };
        found.push(ImageVolume {
            key,
            service: service.key.clone(),
            name,
            target,
            is_mirrored: matches!(storage, Storage::Mirrored(_)),
        });
    }
    found
}

/// The stack's only service, or the only one that has a volume without a name at `path`.
fn only_service<'n>(services: &'n [Entry], path: &str) -> Option<&'n Entry> {
    let mut named = services.iter().flat_map(mounts).filter_map(Mount::parse);
    if !path.starts_with('/') || named.any(|mount| mount.source == canonical(path)) {
        return None;
    }
    let fits = |service: &&Entry| {
        services.len() == 1
            || mounts(service)
                .iter()
                .any(|item| anonymous(item) == Some(Path::new(path)))
    };
    let mut fitting = services.iter().filter(fits);
    fitting.next().filter(|_| fitting.next().is_none())
}

impl ImageVolume<'_> {
    /// Gives the service its volume, and adds a mirrored one to `mirrored`.
    pub fn mount(
        &self,
        service: &mut Node,
        whole: &mut Node,
        facts: &mut Facts,
        mirrored: &mut BTreeMap<String, String>,
    ) {
        if !self.is_mirrored {
            facts.local_data.push(self.target.clone());
        }
        let Some(name) = &self.name else {
            return;
        };
        if let Some(Value::List(items)) = child(service, "volumes").map(|list| &mut list.value) {
            items.retain(|item| anonymous(item) != Some(Path::new(&self.target)));
        }
        let (source, place) = (format!("hive.{name}"), service.place);
        let item = json!({"type": "volume", "source": source, "target": self.target});
        append(service, "volumes", Node::from_json(&item, place));
        define_external(whole, source, name, place);
        if self.is_mirrored {
            mirrored.insert(self.key.clone(), name.clone());
        }
    }
}
