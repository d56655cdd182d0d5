//! Values that have the right type, but that the engine would reject at deployment or task start.

use std::net::IpAddr;

use hive_site::service::validate;
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Node, Value};

use crate::scalar;

const SIGNALS: &str = "ABRT ALRM BUS CHLD CLD CONT FPE HUP ILL INT IO IOT KILL PIPE POLL PROF PWR QUIT RTMAX RTMIN \
    SEGV STKFLT STOP SYS TERM TRAP TSTP TTIN TTOU URG USR1 USR2 VTALRM WINCH XCPU XFSZ";

pub(super) fn service(service: &Node, report: &mut Report<'_>) {
    for node in select(service, "image") {
        if let Some(text) = node.as_text()

// Failed interpolation has been reported already.
&& !(text.contains('$') && report.errors() > 0) && let Err(reason) = validate::image_reference(text)
        {
            report.error(
                node.place,
                format!("`{text}` is not an image reference: {reason}"),
                "write it as for `docker pull`, and check that its variables are set",
            );
        }
    }
    for node in select(service, "environment") {
        validate::environment(node, report);
    }
    for path in ["environment", "hostname", "volumes"] {
        for node in select(service, path) {
            templates(node, report);
        }
    }
    for node in select(service, "sysctls") {
        validate::sysctls(node, report);
    }
    let mut require = |paths: &[&str], expected: &str, valid: fn(&str) -> bool| {
        for path in paths {
            for node in select(service, path) {
                if let Some(text) = node
                    .as_text()
                    .filter(|text| !text.is_empty() && !valid(text))
                {
                    report.error(
                        node.place,
                        format!("Docker rejects {text:?} in `{path}`"),
                        format!("it must be {expected}"),
                    );
                }
            }
        }
    };
    require(
        &["cap_add", "cap_drop"],
        "a capability such as NET_ADMIN",
        validate::is_capability,
    );
    require(&["dns"], "an IP address", |text| {
        text.parse::<IpAddr>().is_ok()
    });
    require(&["working_dir"], "an absolute path", |text| {
        text.starts_with('/')
    });
    require(&["stop_signal"], "a signal such as SIGTERM", is_signal);
    require(&["hostname"], "at most 64 characters on one line", |text| {
        (text.len() <= 64 || text.contains("{{")) && !text.contains(char::is_control)
    });
    require(
        &["secrets.uid", "secrets.gid", "configs.uid", "configs.gid"],
        "a numeric ID",
        |text| text.parse::<u32>().is_ok(),
    );
    require(
        &[
            "healthcheck.interval",
            "healthcheck.timeout",
            "healthcheck.start_period",
            "healthcheck.start_interval",
        ],
        "at least 1ms",
        |text| !matches!(scalar::duration(text), Some(1..1_000_000)),
    );
    require(
        &[
            "deploy.resources.limits.memory",
            "deploy.resources.reservations.memory",
        ],
        "at least 4M",
        |text| !matches!(scalar::bytes(text), Some(1..0x40_0000)),
    );
    require(
        &[
            "deploy.resources.limits.cpus",
            "deploy.resources.reservations.cpus",
        ],
        "at least 0.001",
        |text| !matches!(scalar::nano_cpus(text), Some(1..1_000_000)),
    );
}

fn templates(node: &Node, report: &mut Report<'_>) {
    if let Some(Err(reason)) = node.as_text().map(validate::swarm_template) {
        report.error(
            node.place,
            format!("Swarm rejects this value: {reason}"),
            validate::SWARM_TEMPLATE_HELP,
        );
    }
    for entry in node.entries() {
        templates(&entry.node, report);
    }
}

/// The nodes at a dotted path, with lists replaced by their items.
fn select<'n>(root: &'n Node, path: &str) -> Vec<&'n Node> {
    path.split('.').fold(vec![root], |nodes, key| {
        let entries = nodes.into_iter().filter_map(|node| node.get(key));
        entries
            .flat_map(|entry| match &entry.node.value {
                Value::List(items) => items,
                _ => std::slice::from_ref(&entry.node),
            })
            .collect()
    })
}

fn is_signal(text: &str) -> bool {
    let text = text.to_ascii_uppercase();
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    match name.strip_prefix("RTMIN+").or(name.strip_prefix("RTMAX-")) {
        Some(offset) => matches!(offset.parse(), Ok(1..=15_u8)),
        None => {
            matches!(text.parse(), Ok(1..=64_u8)) || SIGNALS.split(' ').any(|signal| signal == name)
        }
    }
}
