//! The settings of a service's containers.

use std::collections::{BTreeMap, BTreeSet};

use hive_deploy::desired::Owner;
use hive_site::service::model::{Dns, Service};

use super::{NOTHING, environment, health, mount};
use crate::fields::Fields;
use crate::grant;
use crate::stack::Context;
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::Value;

pub(super) fn read(
    service: &Fields<'_>,
    what: &str,
    context: &Context<'_>,
    report: &mut Report<'_>,
) -> Service {
    let mut container_labels = service.labels("labels", report);
    let owner = Owner::stack(context.name);
    container_labels.insert(owner.label, owner.value);
    let (cap_add, cap_drop) = capabilities(service, report);
    let variables = environment::read(service, what, context.surroundings, report);
    let unset = variables.iter().filter(|(_, value)| value.is_none());
    Service {
        container_labels,
        entrypoint: service.command("entrypoint", report),
        command: service.command("command", report),
        hostname: service.text("hostname", report),
        unset_environment: unset.map(|(name, _)| name.clone()).collect(),
        environment: (variables.into_iter())
            .filter_map(|(name, value)| Some((name, value?)))
            .collect(),
        working_dir: service.text("working_dir", report),
        user: service.text("user", report),
        groups: service.texts("group_add", report),
        oom_score_adj: oom_score_adj(service, report),
        tty: service.flag("tty", report).unwrap_or(false),
        open_stdin: service.flag("stdin_open", report).unwrap_or(false),
        read_only: service.flag("read_only", report).unwrap_or(false),
        mounts: mount::read(service, what, context, report),
        stop_signal: service.text("stop_signal", report),
        stop_grace_period: service.duration("stop_grace_period", report),
        healthcheck: health::read(service, what, report),
        hosts: hosts(service, report),
        dns: Dns {
            servers: service.texts("dns", report),
            search: service.texts("dns_search", report),
            options: service.texts("dns_opt", report),
        },
        secrets: grant::read(service, what, context.name, &context.secrets, report),
        configs: grant::read(service, what, context.name, &context.configs, report),
        init: service.flag("init", report),
        sysctls: service.labels("sysctls", report),
        cap_add,
        cap_drop,
        ulimits: ulimits(service, what, report),
        ..Service::default()
    }
}

fn oom_score_adj(service: &Fields<'_>, report: &mut Report<'_>) -> Option<i64> {
    let key = "oom_score_adj";
    let parse = |text: &str| {
        text.parse()
            .ok()
            .filter(|score| (-1000..=1000).contains(score))
    };
    let score = service.parsed(key, "a number from -1000 to 1000", parse, report)?;
    report.warn(
        service.place_of(key),
        "`oom_score_adj` requires Docker 27 or later on the hosts",
        "older engines drop it, and every plan then shows it as a change",
    );
    Some(score)
}

/// As docker's command does: what is added is not dropped.
fn capabilities(service: &Fields<'_>, report: &mut Report<'_>) -> (Vec<String>, Vec<String>) {
    let bare = |name: String| name.to_uppercase().trim_start_matches("CAP_").to_owned();
    let mut read = |key: &str| -> BTreeSet<String> {
        let names = service.texts(key, report).into_iter();
        names.map(bare).collect()
    };
    let mut added = read("cap_add");
    let mut dropped = read("cap_drop");
    if added.contains("ALL") {
        added = BTreeSet::from(["ALL".to_owned()]);
        dropped.remove("ALL");
    } else if dropped.contains("ALL") {
        dropped = BTreeSet::from(["ALL".to_owned()]);
    }
    dropped.retain(|name| !added.contains(name));
    (added.into_iter().collect(), dropped.into_iter().collect())
}

/// The names and addresses of `extra_hosts`.
fn hosts(service: &Fields<'_>, report: &mut Report<'_>) -> Vec<(String, String)> {
    let Some(node) = service.get("extra_hosts") else {
        return Vec::new();
    };
    let mut lines = Vec::new();
    let mut add = |name: &str, address: &str, place, report: &mut Report<'_>| {
        let address = address.trim().trim_start_matches('[').trim_end_matches(']');
        hive_site::service::validate::host_names(name, place, report);
        if address != "host-gateway" && address.parse::<std::net::IpAddr>().is_err() {
            report.error(
                place,
                format!("{address:?} in `extra_hosts` is not an IP address"),
                "write an address, or `host-gateway`",
            );
        }
        lines.push((name.trim().to_owned(), address.to_owned()));
    };
    if let Value::Map(entries) = &node.value {
        for entry in entries {
            let addresses = match &entry.node.value {
                Value::List(items) => items.as_slice(),
                _ => std::slice::from_ref(&entry.node),
            };
            for address in addresses {
                match address.as_text() {
                    Some(address) => add(&entry.key, address, entry.place, report),
                    None => report.error(
                        address.place,
                        format!("the address of `{}` is {}", entry.key, address.kind()),
                        "write NAME: ADDRESS",
                    ),
                }
            }
        }
        return lines;
    }
    for node in service.list("extra_hosts", report) {
        let text = node.as_text().unwrap_or_default();
        match text.split_once(['=', ':']) {
            Some((name, address)) if !name.is_empty() && !address.is_empty() => {
                add(name, address, node.place, report)
            }
            _ => report.error(
                node.place,
                format!("`{text}` is not a host name and address"),
                "write \"NAME:ADDRESS\"",
            ),
        }
    }
    lines
}

fn ulimits(
    service: &Fields<'_>,
    what: &str,
    report: &mut Report<'_>,
) -> BTreeMap<String, (i64, i64)> {
    let Some(node) = service.get("ulimits") else {
        return BTreeMap::new();
    };
    let shall = "write NAME: NUMBER, or NAME: with soft: and hard: below it";
    if !matches!(node.value, Value::Map(_)) {
        let message = format!("`ulimits` of {what} is {}", node.kind());
        report.error(node.place, message, shall);
    }
    let mut limits = BTreeMap::new();
    for entry in node.entries() {
        let number = |text: &str| text.parse::<i64>().ok().filter(|number| *number >= -1);
        let (soft, hard) = if let Value::Map(_) = entry.node.value {
            let what = format!("ulimit `{}` of {what}", entry.key);
            let Some(fields) = Fields::of(&entry.node, what, &["soft", "hard"], &NOTHING, report)
            else {
                continue;
            };
            for key in ["soft", "hard"] {
                if fields.get(key).is_none() {
                    let message = format!("ulimit `{}` has no `{key}`", entry.key);
                    report.error(entry.place, message, shall);
                }
            }
            (
                fields.parsed("soft", "a whole number", number, report),
                fields.parsed("hard", "a whole number", number, report),
            )
        } else {
            let limit = crate::number::string(&entry.node, report)
                .as_deref()
                .and_then(number);
            if limit.is_none() {
                let message = format!("ulimit `{}` is {}", entry.key, entry.node.kind());
                report.error(entry.node.place, message, shall);
            }
            (limit, limit)
        };
        if !hive_site::service::validate::is_ulimit(&entry.key) {
            report.error(
                entry.place,
                format!("unknown ulimit `{}`", entry.key),
                "use a name such as `nofile`, `nproc` or `memlock`",
            );
        }
        if let (Some(soft), Some(hard)) = (soft, hard) {
            if hard != -1 && (soft == -1 || soft > hard) {
                report.error(
                    entry.place,
                    format!("the soft limit of `{}` exceeds its hard limit", entry.key),
                    "raise `hard`, or lower `soft`",
                );
            }
            limits.insert(entry.key.clone(), (soft, hard));
        }
    }
    limits
}
