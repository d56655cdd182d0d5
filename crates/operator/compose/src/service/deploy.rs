//! `deploy:` and `restart:` of a service.

use hive_site::service::model::{
    EndpointMode, FailureAction, Mode, Placement, Resources, Restart,
    RestartCondition as Condition, Rollout, Service, UpdateOrder,
};

use super::NOTHING;
use crate::fields::Fields;
use crate::ignored;
use crate::scalar;
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Node, Value};

const KNOWN: [&str; 9] = [
    "mode",
    "replicas",
    "labels",
    "update_config",
    "rollback_config",
    "resources",
    "restart_policy",
    "placement",
    "endpoint_mode",
];
const ROLLOUT: [&str; 6] = [
    "parallelism",
    "delay",
    "failure_action",
    "monitor",
    "max_failure_ratio",
    "order",
];
const ACTIONS: [(&str, FailureAction); 3] = [
    ("continue", FailureAction::Continue),
    ("rollback", FailureAction::Rollback),
    ("pause", FailureAction::Pause),
];
const ORDERS: [(&str, UpdateOrder); 2] = [
    ("start-first", UpdateOrder::StartFirst),
    ("stop-first", UpdateOrder::StopFirst),
];
const CONDITIONS: [(&str, Condition); 3] = [
    ("none", Condition::None),
    ("on-failure", Condition::OnFailure),
    ("any", Condition::Any),
];

const MODES: [(&str, Mode); 4] = [
    ("replicated", Mode::Replicated(None)),
    ("global", Mode::Global),
    ("replicated-job", Mode::ReplicatedJob(1)),
    ("global-job", Mode::GlobalJob),
];
const ENDPOINT_MODES: [(&str, EndpointMode); 2] =
    [("vip", EndpointMode::Vip), ("dnsrr", EndpointMode::Dnsrr)];

/// Adds these settings to `target`.
pub(super) fn read(
    service: &Fields<'_>,
    what: &str,
    target: &mut Service,
    report: &mut Report<'_>,
) {
    target.mode = Mode::Replicated(Some(1));
    let mut has_policy = false;
    let what = format!("`deploy` of {what}");
    let node = service.get("deploy");
    if let Some(fields) = node.and_then(|node| Fields::of(node, &what, &KNOWN, &NOTHING, report)) {
        target.labels = fields.labels("labels", report);
        if let Some(node) = fields.get("labels") {
            hive_site::service::validate::hive_labels(&target.labels, node, report);
        }
        target.mode = mode(&fields, &what, report);
        target.endpoint_mode = fields
            .choice("endpoint_mode", &ENDPOINT_MODES, report)
            .unwrap_or_default();
        target.update = fields
            .get("update_config")
            .and_then(|node| update(node, "update_config", &what, report));
        target.rollback = fields
            .get("rollback_config")
            .and_then(|node| rollback(node, &what, report));
        if let Some(node) = fields.get("resources") {
            resources(node, &what, target, report);
        }
        target.placement = fields
            .get("placement")
            .and_then(|node| placement(node, &what, report))
            .unwrap_or_default();
        has_policy = fields.get("restart_policy").is_some();
        target.restart = fields
            .get("restart_policy")
            .and_then(|node| restart_policy(node, &what, report));
    }
    if let Some(word) = service.text("restart", report) {
        let policy = restart(&word, service, has_policy, report);
        target.restart = target.restart.take().or(policy);
    }
}

fn mode(fields: &Fields<'_>, what: &str, report: &mut Report<'_>) -> Mode {
    let mode = fields.choice("mode", &MODES, report).unwrap_or_default();
    match (mode, fields.number("replicas", report)) {
        (Mode::Replicated(_), count) => Mode::Replicated(count.or(Some(1))),
        (Mode::ReplicatedJob(_), Some(count)) => Mode::ReplicatedJob(count),
        (_, None) => mode,
        (_, Some(_)) => {
            report.error(
                fields.place_of("replicas"),
                format!("{what} has replicas, and is global: one task on each host"),
                "remove `replicas`, or `mode`",
            );
            mode
        }
    }
}

fn update(node: &Node, key: &str, what: &str, report: &mut Report<'_>) -> Option<Rollout> {
    let fields = Fields::of(
        node,
        format!("`{key}` of {what}"),
        &ROLLOUT,
        &NOTHING,
        report,
    )?;
    let share = |text: &str| {
        text.parse()
            .ok()
            .filter(|share| (0.0..=1.0).contains(share))
    };
    Some(Rollout {
        parallelism: Some(fields.number("parallelism", report).unwrap_or(1)),
        delay: fields.duration("delay", report),
        failure_action: fields.choice("failure_action", &ACTIONS, report),
        monitor: fields.duration("monitor", report),
        max_failure_ratio: fields.parsed(
            "max_failure_ratio",
            "a fraction from 0 to 1",
            share,
            report,
        ),
        order: fields.choice("order", &ORDERS, report),
    })
}

fn rollback(node: &Node, what: &str, report: &mut Report<'_>) -> Option<Rollout> {
    let update = update(node, "rollback_config", what, report)?;
    if update.failure_action == Some(FailureAction::Rollback) {
        let place = node
            .get("failure_action")
            .map_or(node.place, |entry| entry.node.place);
        report.error(
            place,
            "a rollback that fails can't be rolled back",
            "write pause or continue",
        );
    }
    Some(update)
}

fn resources(node: &Node, what: &str, target: &mut Service, report: &mut Report<'_>) {
    let what = format!("`resources` of {what}");
    let Some(fields) = Fields::of(node, &what, &["limits", "reservations"], &NOTHING, report)
    else {
        return;
    };
    let amounts = |fields: &Fields<'_>, report: &mut Report<'_>| Resources {
        nano_cpus: fields.parsed("cpus", "a number of CPUs: 0.5", scalar::nano_cpus, report),
        memory: fields.bytes("memory", report),
        pids: None,
    };
    let (name, known) = (format!("`limits` of {what}"), ["cpus", "memory", "pids"]);
    if let Some(node) = fields.get("limits")
        && let Some(fields) = Fields::of(node, name, &known, &NOTHING, report)
    {
        target.limits = amounts(&fields, report);
        target.limits.pids = fields.number("pids", report);
    }
    let (name, known) = (
        format!("`reservations` of {what}"),
        ["cpus", "memory", "generic_resources"],
    );
    if let Some(node) = fields.get("reservations")
        && let Some(fields) = Fields::of(node, &name, &known, &ignored::RESERVATIONS, report)
    {
        target.reservations = amounts(&fields, report);
        let items = fields.list("generic_resources", report).iter();
        target.generic_resources = items
            .filter_map(|node| generic(node, &name, report))
            .collect();
    }
}

fn generic(node: &Node, what: &str, report: &mut Report<'_>) -> Option<(String, i64)> {
    let known = ["discrete_resource_spec"];
    let what = format!("a generic resource in {what}");
    let fields = Fields::of(node, &what, &known, &NOTHING, report)?;
    let Some(below) = fields.get(known[0]) else {
        let help = "write `discrete_resource_spec:` with kind and value";
        report.error(node.place, format!("{what} says nothing"), help);
        return None;
    };
    let fields = Fields::of(below, what, &["kind", "value"], &NOTHING, report)?;
    let kind = fields.text("kind", report).unwrap_or_default();
    Some((kind, fields.number("value", report).unwrap_or_default()))
}

fn placement(node: &Node, what: &str, report: &mut Report<'_>) -> Option<Placement> {
    let what = format!("`placement` of {what}");
    let known = ["constraints", "preferences", "max_replicas_per_node"];
    let fields = Fields::of(node, &what, &known, &NOTHING, report)?;
    let mut constraints: Vec<String> = Vec::new();
    for node in fields.list("constraints", report) {
        let text = node.as_text().unwrap_or_default();
        let good = ["==", "!="].iter().any(|sign| {
            let sides = text.split_once(sign);
            sides.is_some_and(|(left, right)| !left.trim().is_empty() && !right.trim().is_empty())
        });
        match good {
            true if constraints.iter().any(|known| known == text) => {}
            true => constraints.push(text.to_owned()),
            false => report.error(
                node.place,
                format!("a constraint is {}", node.kind()),
                "write node.role==manager or node.labels.NAME!=VALUE, both signs doubled",
            ),
        }
    }
    let mut spread = Vec::new();
    for node in fields.list("preferences", report) {
        let what = format!("a preference of {what}");
        if let Value::Map(_) = node.value
            && let Some(fields) = Fields::of(node, &what, &["spread"], &NOTHING, report)
            && let Some(label) = fields.text("spread", report)
        {
            spread.push(label);
        } else {
            let help = "write `- spread: node.labels.NAME`";
            report.error(node.place, format!("{what} is {}", node.kind()), help);
        }
    }
    Some(Placement {
        constraints,
        spread,
        max_replicas_per_node: fields
            .number("max_replicas_per_node", report)
            .filter(|most| *most > 0),
    })
}

fn restart_policy(node: &Node, what: &str, report: &mut Report<'_>) -> Option<Restart> {
    let what = format!("`restart_policy` of {what}");
    let known = ["condition", "delay", "max_attempts", "window"];
    let fields = Fields::of(node, what, &known, &NOTHING, report)?;
    Some(Restart {
        condition: fields.choice("condition", &CONDITIONS, report),
        delay: fields.duration("delay", report),
        max_attempts: fields.number("max_attempts", report),
        window: fields.duration("window", report),
    })
}

/// `restart:` is for containers without a swarm; docker's command takes some of it over, and so does
/// this one.
fn restart(
    word: &str,
    service: &Fields<'_>,
    policy: bool,
    report: &mut Report<'_>,
) -> Option<Restart> {
    let place = service.place_of("restart");
    let (name, attempts) = word.split_once(':').unwrap_or((word, ""));
    let attempts: Option<u64> = attempts.parse().ok();
    let (condition, instead) = match name {
        "always" | "unless-stopped" => (Some(Condition::Any), "any"),
        "on-failure" => (Some(Condition::OnFailure), "on-failure"),
        "no" | "false" => (Some(Condition::None), "none"),
        "" => (None, "none"),
        _ => {
            report.error(
                place,
                format!("`restart` is `{word}`"),
                "write deploy.restart_policy.condition: any, on-failure or none",
            );
            return None;
        }
    };
    if policy {
        report.warn(
            place,
            "`restart` has no effect in a swarm: deploy.restart_policy says it",
            "",
        );
        return None;
    }
    match condition {
        None => {
            report.warn(
                place,
                "`restart` has no effect in a swarm: ended tasks are replaced",
                format!("write deploy.restart_policy.condition: {instead}"),
            );
            None
        }
        Some(condition) => {
            if condition == Condition::None {
                report.warn(
                    place,
                    format!("`restart: {word}` is taken as restart_policy: {instead}"),
                    format!("a swarm has deploy.restart_policy.condition: {instead}"),
                );
            }
            Some(Restart {
                condition: Some(condition),
                max_attempts: attempts,
                ..Default::default()
            })
        }
    }
}
