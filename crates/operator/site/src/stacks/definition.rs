//! Reads an entry of `stacks`.

use std::collections::{BTreeMap, BTreeSet};

use super::{Overrides, Stack, Storage};
use crate::service::{declared_volumes, https, quantity, values};
use crate::yaml::fields::Fields;
use crate::yaml::report::Report;
use crate::yaml::tree::{Entry, Node, Value};

const KEYS: &[&str] = &[
    "available_on",
    "env_file",
    "file",
    "ignore",
    "one_shot",
    "profiles",
    "services",
    "snapshot_before_update",
    "undecided",
    "variables",
    "volumes",
];

/// The templates of `entry` must have been evaluated or removed.
pub(super) fn read(entry: &Entry, report: &mut Report<'_>) -> Option<Stack> {
    let what = format!("stack `{}`", entry.key);
    let fields = Fields::open(&entry.node, entry.place, what, KEYS, report)?;
    let mut list = |key| Some(values::texts(&fields.entry(key)?.node, key, report));
    let mut stack = Stack {
        name: entry.key.clone(),
        files: list("file").unwrap_or_default(),
        is_file_list: (fields.entry("file")).is_some_and(|file| file.node.as_text().is_none()),
        undecided: list("undecided").unwrap_or_default(),
        env_files: list("env_file"),
        profiles: list("profiles"),
        one_shot: list("one_shot").unwrap_or_default(),
        ignore: list("ignore").unwrap_or_default(),
        variables: values::map_field(&fields, "variables", report),
        storage: BTreeMap::new(),
        overrides: BTreeMap::new(),
    };
    for volume in mapping(fields.entry("volumes"), report) {
        let storage = storage(volume, report);
        stack
            .storage
            .extend(storage.map(|storage| (volume.key.clone(), storage)));
    }
    for service in mapping(fields.entry("services"), report) {
        let attributes = mapping(Some(service), report).iter();
        let is_set = |entry: &&Entry| match entry.key.as_str() {
            "domain" => https::names_domain(&entry.node),
            _ => !entry.node.is_null() && entry.node.as_text() != Some(""),
        };
        let port = service.node.get("http_port");
        let overrides = Overrides {
            attributes: attributes
                .filter(is_set)
                .map(|entry| entry.key.clone())
                .collect(),
            http_port: port.and_then(|port| port.node.as_text()?.parse().ok()),
            domain: (scalars(service, "domain").next()).map(str::to_owned),
            environment: variable_names(service),
        };
        stack.overrides.insert(service.key.clone(), overrides);
    }
    fields.required("file", "apps/shop/compose.yml", report)?;
    Some(stack)
}

/// The value of an attribute, or the items of its list.
fn scalars<'t>(service: &'t Entry, key: &str) -> impl Iterator<Item = &'t str> + use<'t> {
    let nodes = match service.node.get(key).map(|entry| &entry.node) {
        Some(Node {
            value: Value::List(items),
            ..
        }) => &items[..],
        Some(node) => std::slice::from_ref(node),
        None => &[],
    };
    nodes.iter().filter_map(Node::as_text)
}

fn variable_names(service: &Entry) -> BTreeSet<String> {
    let mapping = service.node.get("environment").into_iter();
    let keys = mapping.flat_map(|all| all.node.entries().iter().map(|entry| entry.key.as_str()));
    let listed = scalars(service, "environment").filter_map(|item| item.split('=').next());
    keys.chain(listed).map(str::to_owned).collect()
}

pub(super) fn mapping<'t>(entry: Option<&'t Entry>, report: &mut Report<'_>) -> &'t [Entry] {
    let open = |entry: &'t Entry| {
        Fields::open_any(&entry.node, entry.place, format!("`{}`", entry.key), report)
    };
    let entry = entry.filter(|entry| !entry.node.is_null());
    entry.and_then(open).map_or(&[], |fields| fields.entries())
}

fn storage(volume: &Entry, report: &mut Report<'_>) -> Option<Storage> {
    let what = format!("volume `{}`", volume.key);
    if let Value::Map(_) = volume.node.value {
        let keys = [declared_volumes::KEYS, &["name"]].concat();
        let fields = Fields::open(&volume.node, volume.place, what, &keys, report)?;
        return Some(Storage::Mirrored(fields.text("name", report)));
    }
    match volume.node.as_text().unwrap_or_default() {
        "local" => Some(Storage::Local),
        "files" => Some(Storage::Files),
        "none" => Some(Storage::None),
        size if quantity::bytes(size).is_some() => Some(Storage::Mirrored(None)),
        _ => {
            report.error(
                volume.node.place,
                format!("{what} cannot be {}", volume.node.kind()),
                "write a size such as `20G` to mirror it, or `local`, `files` or `none`",
            );
            None
        }
    }
}
