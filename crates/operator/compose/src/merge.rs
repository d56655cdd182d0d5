//! Several files as one: later ones over earlier ones.
//!
//! Mappings are merged, lists are put one after the other, and anything else is replaced. Commands and
//! health checks are replaced whole; entries of lists that mean the same thing (a port, a mount's
//! target, a secret) are the later file's, which the readers of these lists see to.

use std::collections::BTreeSet;

use hive_site::yaml::document::Properties;
use hive_site::yaml::tree::{Entry, Node, Value};

/// Lists that mean one thing as a whole.
const WHOLE: [&str; 3] = ["command", "entrypoint", "test"];
/// What may be written as a list of `NAME=VALUE` or as a mapping.
const PAIRS: [&str; 8] = [
    "environment",
    "labels",
    "sysctls",
    "extra_hosts",
    "driver_opts",
    "options",
    "networks",
    "args",
];

/// What a service has one or several of; one may be written without a list.
const SEVERAL: [&str; 5] = ["env_file", "dns", "dns_search", "dns_opt", "tmpfs"];

/// Puts `over` over `under`.
pub(crate) fn merge(under: &mut Node, mut over: Node) {
    list_several(under);
    list_several(&mut over);
    merge_at("", under, over);
}

/// Puts a service over the one that it extends.
pub(crate) fn inherit(base: &mut Node, mut service: Node) {
    list_several_of(base);
    list_several_of(&mut service);
    drop_overridden("", base, &service);
    base.place = service.place;
    merge_at("", base, service);
}

/// Removes the list items that `over` repeats or replaces. Both may be in one file, where the readers of
/// these lists would report a duplicate.
pub(crate) fn drop_overridden(key: &str, under: &mut Node, over: &Node) {
    match (&mut under.value, &over.value) {
        (Value::List(items), Value::List(more)) => {
            let identity =
                |item: &Node| identity(key, item).or_else(|| item.as_text().map(str::to_owned));
            let replaced = BTreeSet::from_iter(more.iter().filter_map(identity));
            items.retain(|item| identity(item).is_none_or(|own| !replaced.contains(&own)));
        }
        (Value::Map(entries), _) => {
            for entry in entries {
                if let Some(other) = over.get(&entry.key) {
                    drop_overridden(&entry.key, &mut entry.node, &other.node);
                }
            }
        }
        _ => {}
    }
}

/// What makes two items of the list under `key` the same thing.
pub(crate) fn identity(key: &str, item: &Node) -> Option<String> {
    let field = |name| item.get(name).and_then(|entry| entry.node.as_text());
    Some(match (key, item.as_text()) {
        ("ports", Some(text)) => {
            let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
            format!("{}/{protocol}", ports.rsplit(':').nth(1)?)
        }
        ("ports", None) => format!(
            "{}/{}",
            field("published")?,
            field("protocol").unwrap_or("tcp")
        ),
        ("volumes" | "secrets" | "configs", Some(text)) => {
            text.split(':').take(2).last()?.to_owned()
        }
        ("volumes" | "secrets" | "configs", None) => {
            field("target").or(field("source"))?.to_owned()
        }
        ("tmpfs", Some(text)) => text.split(':').next()?.to_owned(),
        ("environment" | "labels" | "sysctls" | "networks", Some(text)) => {
            text.split('=').next()?.to_owned()
        }
        _ => return None,
    })
}

/// Prepares a merge: `!override` drops the earlier value of a key, and `!reset` drops both values.
pub(crate) fn apply_tags(
    key: &str,
    mut under: Option<&mut Node>,
    over: &mut Node,
    properties: &Properties,
) {
    let Value::Map(entries) = &mut over.value else {
        return;
    };
    entries.retain_mut(|entry| {
        let tag = properties.tag(entry);
        if let (Some("!reset" | "!override"), Some(under)) = (tag, under.as_deref_mut()) {
            if PAIRS.contains(&key) {
                spread(key, under);
            }
            if let Value::Map(earlier) = &mut under.value {
                earlier.retain(|earlier| earlier.key != entry.key);
            }
        }
        let earlier = under.as_deref_mut().and_then(|under| {
            under
                .entries_mut()
                .iter_mut()
                .find(|earlier| earlier.key == entry.key)
        });
        apply_tags(
            &entry.key,
            earlier.map(|earlier| &mut earlier.node),
            &mut entry.node,
            properties,
        );
        tag != Some("!reset")
    });
}

/// Writes what services have one of as a list, so that the other file's is not replaced.
fn list_several(file: &mut Node) {
    let services = file.entries_mut().iter_mut();
    for services in services.filter(|entry| entry.key == "services") {
        for service in services.node.entries_mut() {
            list_several_of(&mut service.node);
        }
    }
}

fn list_several_of(service: &mut Node) {
    for entry in service.entries_mut() {
        let one = !matches!(entry.node.value, Value::List(_) | Value::Null);
        if one && SEVERAL.contains(&entry.key.as_str()) {
            entry.node.value = Value::List(vec![entry.node.clone()]);
        }
    }
}

fn merge_at(key: &str, under: &mut Node, over: Node) {
    if PAIRS.contains(&key) {
        let mixed = matches!(
            (&under.value, &over.value),
            (Value::List(_), Value::Map(_)) | (Value::Map(_), Value::List(_))
        );
        if mixed {
            let mut over = over;
            spread(key, under);
            spread(key, &mut over);
            return merge_values(key, under, over);
        }
    }
    merge_values(key, under, over);
}

fn merge_values(key: &str, under: &mut Node, over: Node) {
    // Options of one driver say nothing to another.
    if key == "logging"
        && let (Some(old), Some(new)) = (under.get("driver"), over.get("driver"))
        && old.node.as_text() != new.node.as_text()
    {
        *under = over;
        return;
    }
    match (&mut under.value, over.value) {
        (Value::Map(entries), Value::Map(more)) => {
            for entry in more {
                match entries.iter_mut().find(|known| known.key == entry.key) {
                    Some(known) => {
                        known.place = entry.place;
                        merge_at(&entry.key, &mut known.node, entry.node);
                    }
                    None => entries.push(entry),
                }
            }
        }
        (Value::List(items), Value::List(more)) if !WHOLE.contains(&key) => items.extend(more),
        // `web:` with nothing below it changes nothing.
        (Value::Map(_) | Value::List(_), Value::Null) => {}
        (_, value) => {
            under.value = value;
            under.place = over.place;
        }
    }
}

/// A list of `NAME=VALUE` as a mapping.
fn spread(key: &str, node: &mut Node) {
    let Value::List(items) = &node.value else {
        return;
    };
    let mut entries: Vec<Entry> = Vec::new();
    for item in items {
        // What is no scalar is told by who reads it.
        let Some(text) = item.as_text() else {
            return;
        };
        let separated = match key {
            "extra_hosts" => text.split_once(':'),
            _ => text.split_once('='),
        };
        let (name, value) = match separated {
            Some((name, value)) => (name, Value::Text(value.to_owned())),
            None => (text, Value::Null),
        };
        entries.retain(|entry| entry.key != name);
        entries.push(Entry {
            key: name.to_owned(),
            place: item.place,
            node: Node {
                value,
                place: item.place,
            },
        });
    }
    node.value = Value::Map(entries);
}
