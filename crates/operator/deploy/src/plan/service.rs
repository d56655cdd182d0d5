//! Services.

use std::collections::{BTreeMap, BTreeSet};

use bollard::models::{
    EndpointPortConfigPublishModeEnum, ServiceSpec, TaskSpec, TaskSpecContainerSpec,
};
use hive_inventory::jobs::{FINISH_RESTORE, RESTORING, is_restoring};
use hive_site::service::https;

use super::image::{Images, settle};
use super::material::granted;
use super::network::reason;
use super::{Action, Change, Kind, Leftover, Request, Step, differences, owned};
use crate::actual::{Actual, Found};
use crate::desired::{Desired, DesiredService};
use crate::failover;
use crate::shape::{self, Shape};
use crate::stacks;

/// Label that services of the predecessor have, and ours.
const PREDECESSORS_LABEL: &str = "HIVE_STANDALONE";

/// `before` are the steps for what services need.
pub fn steps(
    desired: &Desired,
    actual: &Actual,
    images: &Images,
    request: &Request,
    before: &[Step],
) -> Vec<Step> {
    let mut steps = Vec::new();
    if !request.has(Kind::Service) {
        return steps;
    }
    let defined = names(desired);
    let held = held_ports(desired, actual, request);
    for service in &desired.services {
        if request.remove || !request.picks(Kind::Service, &service.name) {
            continue;
        }
        let found = actual.services.get(&service.name);
        let mut step = change(service, found, actual, images);
        let obstacle = obstacle(service, found, actual, before);
        if let Some((why, way_out)) = obstacle.or_else(|| taken_port(service, &held, &defined)) {
            step.block(why, way_out);
        }
        steps.push(step);
    }
    // The proxy that is replaced holds the volume of the issuer, and the site is down until both run.
    if steps
        .iter()
        .any(|step| matches!(step.action, Action::Recreate { .. }))
    {
        steps.sort_by_key(|step| (step.name != https::SERVICE, step.name != https::ISSUER));
    }
    for (name, found) in &actual.services {
        let wanted = defined.contains(name.as_str());
        let labels = found.spec.labels.as_ref();
        let ours = owned(&desired.owner, labels.into_iter().flatten())
            || (wanted && labels.is_some_and(|labels| labels.contains_key(PREDECESSORS_LABEL)));
        let removes = request.remove || (request.prune && !wanted && request.only.is_none());
        if !removes || !request.picks(Kind::Service, name) || !(ours || wanted) {
            continue;
        }
        let action = match ours {
            true if is_restoring(&found.spec.labels) => Action::Blocked {
                changes: Vec::new(),
                why: RESTORING.into(),
                way_out: FINISH_RESTORE.into(),
            },
            true => Action::Remove {
                why: reason(request).into(),
            },
            false => Action::Blocked {
                changes: Vec::new(),
                why: "a service with this name exists, but this site did not create it".into(),
                way_out: format!("to replace it: docker service rm {name}"),
            },
        };
        steps.push(Step::new(Kind::Service, name, action).at(&found.id, found.version));
    }
    steps
}

/// Services of the owner that nothing wants any more, and that stay.
pub fn leftovers(
    desired: &Desired,
    actual: &Actual,
    request: &Request,
    steps: &[Step],
) -> Vec<Leftover> {
    if !request.has(Kind::Service) || request.only.is_some() {
        return Vec::new();
    }
    let mut accounted = names(desired);
    accounted.extend(
        steps
            .iter()
            .filter(|step| step.kind == Kind::Service)
            .map(|step| step.name.as_str()),
    );
    let services = actual.services.iter();
    services
        .filter(|(_, found)| owned(&desired.owner, found.spec.labels.iter().flatten()))
        .filter(|(name, _)| !accounted.contains(name.as_str()))
        .map(|(name, _)| Leftover {
            kind: Kind::Service,
            name: name.clone(),
        })
        .collect()
}

/// The service without the `hosts` entries of the stage's hosts that `found` does not know yet, if there are any.
fn without_added_hosts(service: &DesiredService, found: &ServiceSpec) -> Option<DesiredService> {
    let name = |entry: &str| entry.split_whitespace().nth(1).map(str::to_owned);
    let known = found
        .task_template
        .as_ref()?
        .container_spec
        .as_ref()?
        .hosts
        .as_ref()?;
    let known = Vec::from_iter(known.iter().filter_map(|entry| name(entry)));
    let is_added = |name: String| {
        let short = name.split('.').next().unwrap_or_default();
        let prefix = short.trim_end_matches(|c: char| c.is_ascii_digit());
        ["hive", "p-hive", "s-hive"].contains(&prefix) && prefix != short && !known.contains(&name)
    };
    let mut service = service.clone();
    let hosts = service
        .spec
        .task_template
        .as_mut()?
        .container_spec
        .as_mut()?
        .hosts
        .as_mut()?;
    let before = hosts.len();
    hosts.retain(|entry| !name(entry).is_some_and(is_added));
    (hosts.len() < before).then_some(service)
}

/// What creates the service or makes it what is wanted.
pub fn change(
    service: &DesiredService,
    found: Option<&Found<ServiceSpec>>,
    actual: &Actual,
    images: &Images,
) -> Step {
    let change = |service: &DesiredService| change_but_defaults(service, found, actual, images);
    // Adding a host must not restart every service. Each learns the name when its tasks are next replaced.
    let as_before = found.and_then(|found| without_added_hosts(service, &found.spec));
    (as_before.as_ref().map(change).filter(stacks::keeps_tasks)).unwrap_or_else(|| change(service))
}

fn change_but_defaults(
    service: &DesiredService,
    found: Option<&Found<ServiceSpec>>,
    actual: &Actual,
    images: &Images,
) -> Step {
    let change = |service: &DesiredService| exact_change(service, found, actual, images);
    let Some(found) = found else {
        return change(service);
    };
    // New defaults wait until the tasks are replaced for another reason.
    let postponed = stacks::postponed(service, &found.spec);
    let nearest = postponed.as_ref().unwrap_or(service);
    let released = || failover::with_released_defaults(nearest).map(|service| change(&service));
    (Some(change(nearest)).filter(stacks::keeps_tasks))
        .or_else(|| released().filter(stacks::keeps_tasks))
        .unwrap_or_else(|| change(service))
}

fn exact_change(
    service: &DesiredService,
    found: Option<&Found<ServiceSpec>>,
    actual: &Actual,
    images: &Images,
) -> Step {
    let mut spec = service.spec.clone();
    let defaults = failover::apply_defaults(&mut spec);
    shape::remember_health(&mut spec);
    let there = found.and_then(|found| container(&found.spec)?.image.as_deref());
    let (image, force) = settle(&service.name, service.image(), there, images);
    if let Some(task) = &mut spec.task_template
        && let Some(container) = &mut task.container_spec
    {
        container.image = Some(image);
    }
    let names = &actual.network_names;
    let Some(found) = found else {
        let changes = differences(&Shape::new(), &shape::service(&spec, names));
        let action = Action::Create { changes };
        probe_early(&mut spec, images);
        return Step::new(Kind::Service, &service.name, action).with(spec);
    };
    if service.keep_replicas
        && let Some(mode) = &mut spec.mode
        && let Some(there) = found.spec.mode.as_ref().and_then(|m| m.replicated.clone())
        && mode.replicated.is_some()
    {
        mode.replicated = Some(there);
    }
    let old = shape::service(&found.spec, names);
    let mut changes = differences(&old, &shape::service(&spec, names));
    if mode(&found.spec) != mode(&spec) && is_built_in(&found.spec) {
        let step = Step::new(Kind::Service, &service.name, Action::Recreate { changes });
        return step.with(spec).at(&found.id, found.version);
    }
    for change in &mut changes {
        if let (None, Some(new)) = (&change.old, &mut change.new)
            && defaults.contains(&change.path.as_str())
        {
            new.push_str(" (default for fast failover; restarts the service)");
        }
    }
    // The same once more is how docker is told to go on.
    if changes.is_empty()
        && force.is_none()
        && found.is_paused()
        && !stacks::is_pause_harmless(&found.spec, found.update)
    {
        changes.push(Change {
            path: "update".into(),
            old: Some("paused".into()),
            new: Some("goes on".into()),
        });
    }
    if changes.is_empty() && force.is_none() {
        let step = Step::new(Kind::Service, &service.name, Action::Unchanged);
        return step.at(&found.id, found.version);
    }
    if !keep_equivalent_template(&mut spec, &found.spec, names) {
        probe_early(&mut spec, images);
    }
    // The counter has to stay where it is, or tasks would start anew.
    let task = found.spec.task_template.as_ref();
    let counter = task.and_then(|task| task.force_update).unwrap_or_default();
    if let Some(task) = &mut spec.task_template {
        task.force_update = Some(counter + u64::from(force.is_some()));
    }
    let action = Action::Update { changes, force };
    let step = Step::new(Kind::Service, &service.name, action);
    step.with(spec).at(&found.id, found.version)
}

/// Speeds up the first health check of tasks that start anyway.
fn probe_early(spec: &mut ServiceSpec, images: &Images) {
    let check = spec
        .name
        .as_ref()
        .and_then(|name| images.health_checks.get(name));
    let task = spec.task_template.as_mut();
    if let Some((check, container)) = check.zip(task.and_then(|task| task.container_spec.as_mut()))
    {
        let mut value = serde_json::json!(container);
        hive_access::probes::add(&mut value, check);
        if let Ok(probed) = serde_json::from_value(value) {
            *container = probed;
        }
    }
}

/// Swarm replaces the tasks for any difference in their template, even one in the order of a list, which no plan shows.
/// Returns whether the template was kept.
fn keep_equivalent_template(
    spec: &mut ServiceSpec,
    found: &ServiceSpec,
    networks: &BTreeMap<String, String>,
) -> bool {
    let (Some(wanted), Some(mut kept)) = (&spec.task_template, found.task_template.clone()) else {
        return false;
    };
    kept.placement.clone_from(&wanted.placement);
    let shape = |task: &TaskSpec| {
        let spec = ServiceSpec {
            task_template: Some(task.clone()),
            ..ServiceSpec::default()
        };
        shape::service(&spec, networks)
    };
    let is_equivalent = shape(&kept) == shape(wanted);
    if is_equivalent {
        spec.task_template = Some(kept);
    }
    is_equivalent
}

/// What keeps a service from becoming what is wanted, and what to do about it.
fn obstacle(
    service: &DesiredService,
    found: Option<&Found<ServiceSpec>>,
    actual: &Actual,
    before: &[Step],
) -> Option<(String, String)> {
    if found.is_some_and(|found| is_restoring(&found.spec.labels)) {
        return Some((RESTORING.into(), FINISH_RESTORE.into()));
    }
    let comes = |kind: Kind, name: &str| {
        let mut before = before.iter();
        before.any(|step| step.kind == kind && step.name == name && step.leaves_it())
    };
    for network in actual.attached(&service.spec) {
        let there = actual.networks.contains_key(&network)
            || actual.network_names.values().any(|name| *name == network);
        if !there && !comes(Kind::Network, &network) {
            let why = format!("its network {network:?} does not exist");
            return Some((why, "create it first: hive build-networks".into()));
        }
    }
    for kind in [Kind::Secret, Kind::Config] {
        let there = |name: &String| match kind {
            Kind::Secret => actual.secrets.contains_key(name),
            _ => actual.configs.contains_key(name),
        };
        for name in granted(&service.spec, kind) {
            if !there(&name) && !comes(kind, &name) {
                let way_out = format!("docker {kind} create {name} FILE");
                return Some((format!("its {kind} {name:?} is not in the swarm"), way_out));
            }
        }
    }
    if let Some(found) = found
        && mode(&found.spec) != mode(&service.spec)
        && !is_built_in(&found.spec)
    {
        let (old, new) = (mode(&found.spec), mode(&service.spec));
        let name = &service.name;
        return Some((
            format!("docker can't convert a {old} service to {new}"),
            format!("remove it (hive deploy-services -D -l {name}), then deploy it"),
        ));
    }
    None
}

/// Whether it is the HTTPS proxy. hive chooses its mode, so hive also recreates it when that changes.
fn is_built_in(spec: &ServiceSpec) -> bool {
    let mut labels = spec.labels.iter();
    labels.any(|labels| labels.contains_key(https::CADDYFILE_LABEL))
}

fn names(desired: &Desired) -> BTreeSet<&str> {
    desired
        .services
        .iter()
        .map(|service| service.name.as_str())
        .collect()
}

/// Service names by published port and protocol.
type HeldPorts<'a> = BTreeMap<(i64, String), &'a str>;

/// The ports of the services that this plan neither updates nor removes.
fn held_ports<'a>(desired: &Desired, actual: &'a Actual, request: &Request) -> HeldPorts<'a> {
    let defined = names(desired);
    let prunes = request.prune && request.only.is_none();
    let mut held = HeldPorts::new();
    for (name, found) in &actual.services {
        let removed = prunes && owned(&desired.owner, found.spec.labels.iter().flatten());
        let updated = defined.contains(name.as_str()) && request.picks(Kind::Service, name);
        if !removed && !updated {
            held.extend(
                ingress_ports(&found.spec)
                    .into_keys()
                    .map(|port| (port, name.as_str())),
            );
        }
    }
    held
}

/// The first port of `service` that is held, and how to resolve the conflict.
fn taken_port(
    service: &DesiredService,
    held: &HeldPorts<'_>,
    defined: &BTreeSet<&str>,
) -> Option<(String, String)> {
    for wanted in ingress_ports(&service.spec).keys() {
        if let Some(((port, protocol), name)) = held.get_key_value(wanted) {
            let way_out = match defined.contains(name) {
                true => format!("deploy both: -l {name},{}", service.name),
                false => format!(
                    "publish another port, or remove that service: docker service rm {name}"
                ),
            };
            return Some((
                format!("port {port}/{protocol} is published by service {name:?} already"),
                way_out,
            ));
        }
    }
    None
}

/// The ports that a service has on every host: port and protocol to the port in the container.
pub fn ingress_ports(spec: &ServiceSpec) -> BTreeMap<(i64, String), i64> {
    let ports = spec.endpoint_spec.as_ref();
    let ports = ports.and_then(|endpoint| endpoint.ports.as_ref());
    let ports = ports.into_iter().flatten();
    ports
        .filter(|port| port.publish_mode != Some(EndpointPortConfigPublishModeEnum::HOST))
        .filter_map(|port| {
            let published = port.published_port.filter(|published| *published != 0)?;
            let protocol = port.protocol.map_or("tcp".into(), |p| p.to_string());
            Some(((published, protocol), port.target_port.unwrap_or_default()))
        })
        .collect()
}

fn mode(spec: &ServiceSpec) -> &'static str {
    let Some(mode) = &spec.mode else {
        return "replicated";
    };
    match mode {
        _ if mode.global.is_some() => "global",
        _ if mode.replicated_job.is_some() => "replicated-job",
        _ if mode.global_job.is_some() => "global-job",
        _ => "replicated",
    }
}

fn container(spec: &ServiceSpec) -> Option<&TaskSpecContainerSpec> {
    spec.task_template.as_ref()?.container_spec.as_ref()
}
