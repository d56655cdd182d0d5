//! Replaces the tasks of the HTTPS proxy before any other service changes.
//!
//! When a node changes, Swarm stops the outdated task of a global service there without waiting for its successor. The
//! first or last task on a network changes a node, so any other update could interrupt the proxy's.

use hive_deploy::actual::Actual;
use hive_deploy::plan::{Action, Kind, Plan, Step};
use hive_site::service::https::{ISSUER, SERVICE};

use crate::workloads::https::action;

/// Splits a plan into the proxy's update, with what that needs, and the rest. `None` if the order does not matter.
pub(super) fn split(plan: &Plan, actual: &Actual) -> Option<(Plan, Plan)> {
    let Action::Update { changes, force } = action(plan, SERVICE)? else {
        return None;
    };
    let has = |prefix: &str| changes.iter().any(|it| it.path.starts_with(prefix));
    let restarts = force.is_some() || changes.iter().any(|it| !it.path.starts_with("labels."));
    // Another service may have to release a port first.
    if !restarts || has("ports.") && plan.steps.iter().any(releases_port) {
        return None;
    }
    // A new proxy task waits for the issuer's certificates.
    let issuer = actual.services.get(ISSUER).and_then(|found| found.tasks);
    let needs_issuer = issuer.is_none_or(|(running, _)| running == 0);
    let is_first = |step: &&Step| match step.kind {
        _ if matches!(step.action, Action::Remove { .. }) => false,
        Kind::Service => step.name == SERVICE || step.name == ISSUER && needs_issuer,
        _ => true,
    };
    let part = |steps: Vec<&Step>| Plan {
        steps: steps.into_iter().cloned().collect(),
        ..Plan::default()
    };
    let (first, rest): (Vec<_>, Vec<_>) = plan.steps.iter().partition(is_first);
    let is_change = |step: &&Step| step.kind == Kind::Service && step.action != Action::Unchanged;
    rest.iter()
        .any(is_change)
        .then(|| (part(first), part(rest)))
}

fn releases_port(step: &Step) -> bool {
    match &step.action {
        _ if step.kind != Kind::Service || step.name == SERVICE => false,
        Action::Update { changes, .. } => {
            (changes.iter()).any(|it| it.path.starts_with("ports.") && it.old.is_some())
        }
        action => matches!(action, Action::Remove { .. }),
    }
}

#[cfg(test)]
mod tests {
    use hive_deploy::actual::Found;
    use serde_json::json;

    use super::*;

    /// The names in the first part, if the proxy changes `path` and `app` changes `other`.
    fn first(path: &str, other: &str, issuers: u64) -> Option<String> {
        let update = |name: &str, path: &str| {
            let changes = json!([{"path": path, "old": "a", "new": "b"}]);
            json!({"kind": "service", "name": name, "action": "update", "changes": changes})
        };
        let steps = json!([
            {"kind": "config", "name": "new", "action": "create", "changes": []},
            update("app", other), update(ISSUER, "image"), update(SERVICE, path),
            {"kind": "config", "name": "old", "action": "remove", "why": ""},
        ]);
        let plan = json!({"version": 1, "leftovers": [], "steps": steps});
        let mut actual = Actual::default();
        let issuer = Found {
            tasks: Some((issuers, 1)),
            ..Found::default()
        };
        actual.services.insert(ISSUER.into(), issuer);
        let (first, rest) = split(&serde_json::from_value(plan).unwrap(), &actual)?;
        assert_eq!(first.steps.len() + rest.steps.len(), 5);
        Some(Vec::from_iter(first.steps.into_iter().map(|step| step.name)).join(" "))
    }

    #[test]
    fn the_proxy_comes_first_if_its_tasks_restart() {
        assert_eq!(first("image", "image", 1).unwrap(), "new hive-proxy");
        assert_eq!(
            first("image", "image", 0).unwrap(),
            "new hive-issuer hive-proxy"
        );
        assert_eq!(first("ports.80/tcp", "image", 1).unwrap(), "new hive-proxy");
        assert_eq!(first("ports.80/tcp", "ports.80/tcp", 1), None);
        assert_eq!(first("labels.hive.caddyfile", "image", 1), None);
    }
}
