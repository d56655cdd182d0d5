//! The keys of a service that have no place in Swarm: each is irrelevant, or reported until the site lists it in
//! `ignore`.

use hive_site::stacks::Stack;
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Entry, Node, Value};

use super::{Facts, append, rewrite};
use crate::ignored;
use crate::load::{child, items, take};

/// Keys that do not affect a deployed Linux container, or that an earlier step has used.
const IRRELEVANT: [&str; 7] = [
    "attach",
    "credential_spec",
    "develop",
    "expose",
    "isolation",
    "pull_policy",
    "pull_refresh_after",
];
/// Keys that only tune or describe a container. It may depend on any other key of [`ignored::SERVICE`].
pub(super) const DISPENSABLE: [&str; 19] = [
    "annotations",
    "blkio_config",
    "cgroup_parent",
    "cpu_count",
    "cpu_percent",
    "cpu_period",
    "cpu_quota",
    "cpu_rt_period",
    "cpu_rt_runtime",
    "cpu_shares",
    "cpuset",
    "domainname",
    "label_file",
    "mac_address",
    "mem_swappiness",
    "memswap_limit",
    "oom_kill_disable",
    "platform",
    "storage_opt",
];

/// Removes the services and keys that `ignore` of the stack lists.
pub(super) fn remove_ignored(whole: &mut Node, stack: &Stack, report: &mut Report<'_>) {
    for path in &stack.ignore {
        let full = format!("services.{path}");
        let repeats = path.strip_suffix(".restart").filter(|name| {
            !stack.one_shot.iter().any(|other| other == name)
                && !stack.sets(name, "restart_config")
                && !rewrite::is_awaited(whole, name)
        });
        let removed = full
            .rsplit_once('.')
            .and_then(|(parents, key)| take(parents.split('.').try_fold(&mut *whole, child)?, key));
        if let Some(name) = repeats
            && matches!(
                removed.as_ref().and_then(Node::as_text),
                Some("no" | "false")
            )
        {
            report.warn_anywhere(
                format!("`ignore` lists `{path}`, so service `{name}` runs again each time that it ends"),
                format!("remove that entry, and list `{name}` in `one_shot` of the stack, or give it `restart_config: {{condition: any}}` under `services`"),
            );
        }
        if removed.is_none() {
            report.warn_anywhere(
                format!(
                    "`ignore` lists `{path}`, which the files of stack `{}` do not have",
                    stack.name
                ),
                "write SERVICE.KEY, such as `web.devices`, or remove it",
            );
        }
    }
}

/// Takes the keys that Swarm lacks, and those of `security_opt` that it has.
pub(super) fn rewrite(service: &mut Entry, facts: &mut Facts, report: &mut Report<'_>) {
    security_options(&mut service.node, facts);
    let name = &service.key;
    for lacking in &ignored::SERVICE {
        let key = lacking.key;
        let Some(place) = service.node.get(key).map(|entry| entry.place) else {
            continue;
        };
        let value = take(&mut service.node, key);
        if IRRELEVANT.contains(&key) || value.is_none_or(|value| is_default(key, &value)) {
            continue;
        }
        let mut message = format!("`{key}` of service `{name}` has no effect in a swarm");
        if !DISPENSABLE.contains(&key) {
            message += ", so the service is not created until the site decides";
            facts.unsupported.push(key.to_owned());
        }
        let accept = format!("add `{name}.{key}` to `ignore` of the stack to do without it");
        let help = match lacking.instead {
            "" => accept,
            instead => format!("{accept}; instead, {instead}"),
        };
        report.warn(place, message, help);
    }
}

/// Whether the value asks for what a task has anyway.
fn is_default(key: &str, node: &Node) -> bool {
    match (key, &node.value) {
        (_, Value::Bool { value, .. }) => !value,
        (_, Value::List(items)) => items.is_empty(),
        (_, Value::Map(entries)) => entries.is_empty(),
        ("network_mode", Value::Text(text)) if text == "bridge" || text == "default" => true,
        ("cgroup" | "ipc", Value::Text(text)) if text == "private" => true,
        ("runtime", Value::Text(text)) if text == "runc" => true,
        _ => matches!(node.as_text(), Some("" | "false")),
    }
}

/// Leaves only the options that Swarm lacks.
fn security_options(service: &mut Node, facts: &mut Facts) {
    let list = take(service, "security_opt");
    for item in list.iter().flat_map(items) {
        let option = item.as_text().unwrap_or_default();
        let privileges = &mut facts.privileges;
        match option.split_once([':', '=']).unwrap_or((option, "true")) {
            ("no-new-privileges", "true") => privileges.no_new_privileges = true,
            ("seccomp", "unconfined") => privileges.seccomp_unconfined = true,
            ("apparmor", "unconfined") => privileges.apparmor_unconfined = true,
            // The hosts have no SELinux.
            ("label", _) | ("no-new-privileges", "false") => {}
            _ => append(service, "security_opt", item.clone()),
        }
    }
    // The key was removed with its place.
    if let Some((entry, list)) = service
        .entries_mut()
        .iter_mut()
        .find(|entry| entry.key == "security_opt")
        .zip(list)
    {
        entry.place = list.place;
    }
}
