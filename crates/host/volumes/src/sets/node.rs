//! Swarm nodes, and placement constraints as Swarm evaluates them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use hive_inventory::follow::MARK_COMPANION;
use ipnet::IpNet;

/// Whether a node accepts tasks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Availability {
    /// It does.
    #[default]
    Active,
    /// It keeps its tasks and gets no new ones.
    Paused,
    /// Its tasks are moved elsewhere.
    Drained,
    /// Swarm has marked it down, or the leader has evicted it.
    Down,
}

/// A swarm node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Node {
    /// Docker's ID.
    pub id: String,
    /// Its host's short name.
    pub host: String,
    /// Whether it accepts tasks.
    pub availability: Availability,
    /// Its node labels.
    pub labels: BTreeMap<String, String>,
    /// Its engine's labels.
    pub engine_labels: BTreeMap<String, String>,
    /// The values of `node.role`, `node.ip`, `node.platform.os` and `node.platform.arch`, by those keys.
    pub attributes: BTreeMap<&'static str, String>,
}

/// Splits `KEY == VALUE` or `KEY != VALUE` into the key, whether it tests for equality, and the value.
fn parse(constraint: &str) -> Option<(&str, bool, &str)> {
    let split = |operator| constraint.split_once(operator);
    let ((key, value), is_equal) = match split("==") {
        Some(parts) => (parts, true),
        None => (split("!=")?, false),
    };
    Some((key.trim(), is_equal, value.trim()))
}

/// The rest of a key after `prefix`. Swarm ignores the case of the prefix, but not that of a label's name.
fn after<'a>(key: &'a str, prefix: &str) -> Option<&'a str> {
    let (head, rest) = key.split_at_checked(prefix.len())?;
    head.eq_ignore_ascii_case(prefix).then_some(rest)
}

/// Whether a constraint tests a mark (`HIVE_MARK`), which is a label that moves with a service.
pub(super) fn is_mark(constraint: &str, nodes: &[Node]) -> bool {
    let label = parse(constraint).and_then(|(key, ..)| after(key, "node.labels."));
    let companion = label.map(|label| format!("{MARK_COMPANION}{label}"));
    companion.is_some_and(|label| nodes.iter().any(|node| node.labels.contains_key(&label)))
}

impl Node {
    /// Whether the node satisfies all `constraints`, or would once a mark moves to it.
    pub fn may_satisfy(&self, constraints: &[String], nodes: &[Self]) -> bool {
        (constraints.iter()).all(|text| self.satisfies(text) || is_mark(text, nodes))
    }

    /// Whether the node satisfies a placement constraint. A missing label is empty, and values ignore case.
    pub fn satisfies(&self, constraint: &str) -> bool {
        let Some((key, is_equal, wanted)) = parse(constraint) else {
            return false;
        };
        let lower = key.to_ascii_lowercase();
        let value = match (after(key, "node.labels."), after(key, "engine.labels.")) {
            (Some(label), _) => self.labels.get(label),
            (_, Some(label)) => self.engine_labels.get(label),
            _ if lower == "node.id" => Some(&self.id),
            _ if lower == "node.hostname" => Some(&self.host),
            _ => self.attributes.get(lower.as_str()),
        };
        let value = value.map_or("", String::as_str);
        let is_in_subnet = || {
            let parsed = wanted
                .parse::<IpNet>()
                .ok()
                .zip(value.parse::<IpAddr>().ok());
            lower == "node.ip" && parsed.is_some_and(|(subnet, address)| subnet.contains(&address))
        };
        (value.eq_ignore_ascii_case(wanted) || is_in_subnet()) == is_equal
    }
}
