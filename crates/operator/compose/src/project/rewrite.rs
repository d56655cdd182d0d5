//! Replaces the keys of a service that Swarm lacks with their equivalents.

use std::collections::{BTreeMap, BTreeSet};

use hive_site::yaml::report::Report;
use hive_site::yaml::spelling;
use hive_site::yaml::tree::{Entry, Node, Value};
use serde_json::json;

use super::{Facts, Files, append, build, text};
use crate::fields::Fields;
use crate::load::{child, items, take};
use crate::service::escape_templates;
use crate::stack::scoped;

/// Keys that have another place in Swarm.
const MOVED: [(&str, &str, &str); 5] = [
    ("cpus", "deploy.resources.limits", "cpus"),
    ("mem_limit", "deploy.resources.limits", "memory"),
    ("pids_limit", "deploy.resources.limits", "pids"),
    ("mem_reservation", "deploy.resources.reservations", "memory"),
    ("scale", "deploy", "replicas"),
];
const CONDITIONS: [(&str, Condition); 3] = [
    ("service_started", Condition::Started),
    ("service_healthy", Condition::Healthy),
    ("service_completed_successfully", Condition::Completed),
];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Started,
    Healthy,
    Completed,
}

type AllFacts = BTreeMap<String, Facts>;

pub(super) fn service_names(whole: &Node) -> BTreeSet<String> {
    let services = whole
        .get("services")
        .into_iter()
        .flat_map(|all| all.node.entries());
    services.map(|service| service.key.clone()).collect()
}

/// Whether another service waits for this one to complete.
pub(super) fn is_awaited(whole: &Node, name: &str) -> bool {
    let mut services = (whole.get("services").into_iter()).flat_map(|all| all.node.entries());
    services.any(|other| {
        let dependency = other
            .node
            .get("depends_on")
            .and_then(|all| all.node.get(name));
        dependency.and_then(|it| text(&it.node, "condition"))
            == Some("service_completed_successfully")
    })
}

pub(super) fn all(whole: &mut Node, files: &Files<'_>, report: &mut Report<'_>) -> AllFacts {
    let mut all = AllFacts::from_iter(
        service_names(whole)
            .into_iter()
            .map(|name| (name, Facts::default())),
    );
    let secrets = build::take_secrets(whole);
    let services = child(whole, "services")
        .map(Node::entries_mut)
        .unwrap_or_default();
    let mut built = BTreeMap::new();
    for service in &mut *services {
        let depends_on = dependencies(&mut service.node, &mut all, &files.stack.ignore, report);
        let facts = all.entry(service.key.clone()).or_default();
        for (name, condition) in depends_on {
            let name = scoped(&files.stack.name, &name);
            if condition == Condition::Started {
                facts.depends_on_start.push(name.clone());
            }
            facts.depends_on.push(name);
        }
        facts.is_one_shot |= files.stack.one_shot.contains(&service.key);
        let name = take(&mut service.node, "container_name");
        facts
            .aliases
            .extend(name.as_ref().and_then(Node::as_text).map(str::to_owned));
        built.extend(build::take_from(service, &secrets, files, report));
        simple_keys(&mut service.node);
        empty_entrypoint(service, files, report);
    }
    for service in services {
        let facts = all.entry(service.key.clone()).or_default();
        // A service may use the image that another one builds.
        facts.build = text(&service.node, "image")
            .and_then(|image| built.get(image))
            .cloned();
        if matches!(text(&service.node, "restart"), Some("no" | "false"))
            && let Some(restart) = take(&mut service.node, "restart")
            && !facts.is_one_shot
            && !files.stack.sets(&service.key, "restart_config")
        {
            report.error(
                restart.place,
                format!("service `{}` has `restart: no`, so it would not fail over", service.key),
                "list it in `one_shot` of the stack, or give it `restart_config: {condition: any}` under `services`",
            );
        }
    }
    all
}

fn simple_keys(service: &mut Node) {
    for (key, path, name) in MOVED {
        // A negative limit means none.
        let is_limit = |value: &Node| value.as_text() != Some("-1");
        let Some(value) = take(service, key).filter(is_limit) else {
            continue;
        };
        let parent = path.split('.').try_fold(&mut *service, |node, key| {
            node.get_or_insert(key, Value::Map(Vec::new()))
        });
        if let Some(node) = parent.and_then(|parent| parent.get_or_insert(name, value.value)) {
            node.place = value.place;
        }
    }
    if let Some(size) = take(service, "shm_size") {
        let mount = json!({"type": "tmpfs", "target": "/dev/shm", "tmpfs": {"size": size.as_text().unwrap_or_default()}});
        append(service, "volumes", Node::from_json(&mount, size.place));
    }
    if let Some(environment) = child(service, "environment") {
        escape(environment);
    }
}

/// Swarm takes an empty entrypoint for none given. `[""]` clears the image's, but also its command.
fn empty_entrypoint(service: &mut Entry, files: &Files<'_>, report: &mut Report<'_>) {
    let is_empty = |node: &Node| match &node.value {
        Value::List(items) => items.is_empty(),
        _ => node.as_text().is_some_and(|text| text.trim().is_empty()),
    };
    let name = &service.key;
    let command = service.node.get("command").map(|entry| &entry.node);
    let has_command = command.is_some_and(|node| !node.is_null() && !is_empty(node));
    let Some(entrypoint) = child(&mut service.node, "entrypoint").filter(|node| is_empty(node))
    else {
        return;
    };
    *entrypoint = Node::from_json(&json!([""]), entrypoint.place);
    if !has_command && !files.stack.sets(name, "command") && !files.stack.sets(name, "entrypoint") {
        report.error(
            entrypoint.place,
            format!(
                "Swarm cannot clear the entrypoint of service `{name}` and keep its image's command"
            ),
            format!("under `services`, give `{name}` the image's `CMD` as its `command`"),
        );
    }
}

fn escape(node: &mut Node) {
    match &mut node.value {
        Value::Text(text) => *text = escape_templates(text),
        Value::List(items) => items.iter_mut().for_each(escape),
        Value::Map(entries) => entries.iter_mut().for_each(|entry| escape(&mut entry.node)),
        _ => {}
    }
}

/// Takes `depends_on` and `links`, and notes what they imply for the other services.
fn dependencies(
    service: &mut Node,
    all: &mut AllFacts,
    ignored: &[String],
    report: &mut Report<'_>,
) -> BTreeMap<String, Condition> {
    let mut entries = Vec::new();
    for list in ["depends_on", "links"]
        .into_iter()
        .filter_map(|key| take(service, key))
    {
        let entry = |item: &Node| Entry {
            key: item.as_text().unwrap_or_default().to_owned(),
            place: item.place,
            node: Node::from_json(&json!({}), item.place),
        };
        match list.value {
            Value::Map(long) => entries.extend(long),
            _ => entries.extend(items(&list).iter().map(entry)),
        }
    }
    let mut names = BTreeMap::new();
    for entry in &entries {
        let mut parts = entry.key.split(':');
        let name = parts.next().unwrap_or_default();
        let known = ["condition", "required", "restart"];
        let Some(fields) = Fields::of(&entry.node, "`depends_on`", &known, &[], report) else {
            continue;
        };
        if let Some(other) = all.get_mut(name) {
            let condition = fields.choice("condition", &CONDITIONS, report);
            let condition = condition.unwrap_or(Condition::Started);
            other.is_one_shot |= condition == Condition::Completed;
            other.aliases.extend(parts.map(str::to_owned));
            let strictest = names.entry(name.to_owned()).or_insert(condition);
            *strictest = condition.max(*strictest);
        } else if fields.flag("required", report) != Some(false)
            && !ignored.iter().any(|it| it == name)
        {
            let message = format!("`{name}` is not a service of the active profiles");
            report.error(entry.place, message, spelling::advice(name, all.keys()));
        }
    }
    names
}
