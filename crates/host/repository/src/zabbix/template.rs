//! The template and the hosts, in Zabbix's import format. One item reads `/metrics`; all others derive from it.

use hive_inventory::seed::Peer;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

use crate::agent::METRICS_PORT;
use crate::host::{Host, is_repository};
use crate::metrics::{self, Metric};

const TEMPLATE: &str = "Hive stage";
const MASTER_KEY: &str = "hive.metrics";
const NODE_GROUP: &str = "Hives";
const REPOSITORY_GROUP: &str = "Repository server";

struct Trigger {
    /// `@` stands for the item.
    expression: &'static str,
    priority: &'static str,
    name: &'static str,
}

const fn high(expression: &'static str, name: &'static str) -> Option<Trigger> {
    Some(Trigger {
        expression,
        priority: "HIGH",
        name,
    })
}

const fn warning(expression: &'static str, name: &'static str) -> Option<Trigger> {
    Some(Trigger {
        expression,
        priority: "WARNING",
        name,
    })
}

/// Conditions over two samples (`#2`) ignore a failover or an update in progress.
#[rustfmt::skip]
const ITEMS: &[(Metric, Option<Trigger>)] = &[
    (metrics::HOST_UP, high("max(@,#2)=0", "Host {#HOST} is unreachable")),
    (metrics::HOST_READY, warning("max(@,#2)=0", "Host {#HOST} is not ready")),
    (metrics::QUORUM, high("max(@,#2)=0", "The swarm has no quorum")),
    (metrics::RUNNING, None),
    (metrics::DESIRED, None),
    (metrics::MISSING, high("min(@,#2)>0", "Service {#SERVICE} is missing replicas")),
    (metrics::DRBD_HEALTHY, high("max(@,#2)=0", "Volume {#VOLUME} is degraded on {#HOST}")),
    (metrics::OUT_OF_SYNC, None),
    (metrics::VOLUME_USED, warning("last(@)>0.9", "Volume {#VOLUME} is more than 90% full")),
    (metrics::POOL_DATA, high("last(@)>0.9", "Thin pool data on {#HOST} is more than 90% full")),
    (metrics::POOL_METADATA, high("last(@)>0.9", "Thin pool metadata on {#HOST} is more than 90% full")),
    (metrics::VIP_HOLDERS, high("max(@,#2)=0 or min(@,#2)>1", "Virtual IP {#ADDRESS} is not held by exactly one host")),
    (metrics::BACKUP_AGE, None),
    (metrics::BACKUP_OVERDUE, warning("last(@)=1", "Backup {#BACKUP} is overdue")),
    (metrics::BACKUP_FAILED, high("last(@)=1", "Backup {#BACKUP} failed")),
    (metrics::LOG_ERRORS, warning("last(@)>0", "Service {#SERVICE} logged errors")),
];

/// A stable identifier in the form of a version 4 UUID, which Zabbix requires.
fn uuid(name: &str) -> String {
    let hex = hex::encode(digest(&SHA256, name.as_bytes()));
    format!("{}4{}8{}", &hex[..12], &hex[13..16], &hex[17..32])
}

fn triggers(key: &str, trigger: Option<&Trigger>) -> Value {
    Value::from_iter(trigger.map(|trigger| {
        json!({
            "uuid": uuid(&format!("trigger {key}")),
            "name": trigger.name,
            "priority": trigger.priority,
            "expression": trigger.expression.replace('@', &format!("/{TEMPLATE}/{key}")),
            "manual_close": "YES",
        })
    }))
}

fn discovery_macro(label: &str) -> String {
    format!("{{#{}}}", label.to_uppercase())
}

/// An item, or an item prototype if the metric has labels.
fn item(metric: &Metric, trigger: Option<&Trigger>) -> Value {
    let (mut key, mut pattern, mut name) = (
        metric.name.to_owned(),
        metric.name.to_owned(),
        metric.help.to_owned(),
    );
    let mut trigger_field = "triggers";
    if !metric.labels.is_empty() {
        let list = |render: fn(&str) -> String| {
            Vec::from_iter(metric.labels.iter().map(|label| render(label))).join(",")
        };
        key += &format!(
            "[{}]",
            list(|label| format!("\"{}\"", discovery_macro(label)))
        );
        pattern += &format!(
            "{{{}}}",
            list(|label| format!("{label}=\"{}\"", discovery_macro(label)))
        );
        name = format!("{}: {name}", list(discovery_macro));
        trigger_field = "trigger_prototypes";
    }
    json!({
        "uuid": uuid(&key), "name": name, "key": key, "type": "DEPENDENT", "delay": "0",
        "value_type": "FLOAT", "history": "7d", "master_item": {"key": MASTER_KEY},
        "preprocessing": [{"type": "PROMETHEUS_PATTERN", "parameters": [pattern, "value", ""], "error_handler": "DISCARD_VALUE"}],
        trigger_field: triggers(&key, trigger),
    })
}

fn discovery_rule(metric: &Metric, prototype: &Value) -> Value {
    let key = format!("{}.discovery", metric.name);
    let path = |label: &&str| json!({"lld_macro": discovery_macro(label), "path": format!("$.labels.{label}")});
    json!({
        "uuid": uuid(&key), "name": metric.help, "key": key, "type": "DEPENDENT", "delay": "0",
        "master_item": {"key": MASTER_KEY}, "item_prototypes": [prototype],
        "lld_macro_paths": Value::from_iter(metric.labels.iter().map(path)),
        "preprocessing": [{"type": "PROMETHEUS_TO_JSON", "parameters": [metric.name]}],
    })
}

fn named<'a>(names: impl IntoIterator<Item = Option<&'a str>>) -> Value {
    names
        .into_iter()
        .flatten()
        .map(|name| json!({"name": name}))
        .collect()
}

fn host_entry(peer: &Peer) -> Value {
    let repository = is_repository(peer);
    json!({
        "host": peer.host,
        "groups": named([(peer.member.is_some() || !repository).then_some(NODE_GROUP), repository.then_some(REPOSITORY_GROUP)]),
        "templates": named([Some("Linux by Zabbix agent"), repository.then_some(TEMPLATE)]),
        "interfaces": [{"ip": peer.address, "interface_ref": "if1"}],
    })
}

pub fn document(host: &Host) -> Value {
    let mut items = vec![json!({
        "uuid": uuid(MASTER_KEY), "name": "Metrics of the stage", "key": MASTER_KEY, "type": "HTTP_AGENT",
        "url": format!("http://{}:{METRICS_PORT}/metrics", host.me.address),
        "delay": "30s", "timeout": "28s", "value_type": "TEXT", "history": "1h", "trends": "0",
        "triggers": triggers(MASTER_KEY, high("nodata(@,3m)=1", "hive-agent serves no metrics").as_ref()),
    })];
    let mut rules = Vec::new();
    for (metric, trigger) in ITEMS {
        let item = item(metric, trigger.as_ref());
        match metric.labels.is_empty() {
            true => items.push(item),
            false => rules.push(discovery_rule(metric, &item)),
        }
    }
    let group = |name: &str| json!({"uuid": uuid(name), "name": name});
    json!({"zabbix_export": {
        "version": "7.0",
        "template_groups": [group("Templates/Hive")],
        "host_groups": [group(NODE_GROUP), group(REPOSITORY_GROUP)],
        "templates": [{
            "uuid": uuid(TEMPLATE), "template": TEMPLATE, "name": TEMPLATE, "groups": [{"name": "Templates/Hive"}],
            "items": items, "discovery_rules": rules,
        }],
        "hosts": Value::from_iter(host.peers.iter().map(host_entry)),
    }})
}
