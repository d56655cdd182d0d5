//! Adds the services and volumes of stacks to the trees of the service definitions.

use std::collections::BTreeMap;

use serde_json::json;

use super::definition::{self, mapping};
use super::{Expand, Expansion, Stack};
use crate::service::evaluate::Evaluate as _;
use crate::service::model::{Image, Mode, MountKind, Protocol, Service};
use crate::service::{ATTRIBUTE_VARIABLES, Trees, https, values};
use crate::variables::layers;
use crate::yaml::report::Report;
use crate::yaml::spelling;
use crate::yaml::tree::{Entry, Node, Value, child, set};
use crate::{Evaluation, Site, SourceFile, Surroundings};

/// The services of all profiles and stages, as far as they can be read without templates.
pub(crate) fn outline(
    tree: &Node,
    sources: &[SourceFile],
    expand: Option<Expand>,
    surroundings: &dyn Surroundings,
) -> Node {
    let (mut result, ignored) = (tree.clone(), &mut Report::new(sources));
    for entry in mapping(tree.get("stacks"), ignored) {
        let mut plain = entry.clone();
        remove_templates(&mut plain.node);
        let mut expansion = Expansion::default();
        if let Some((mut stack, expand)) = definition::read(&plain, ignored).zip(expand) {
            if entry.node.get("profiles").is_some() {
                stack.profiles = Some(vec!["*".into()]);
            }
            expansion = expand(&stack, surroundings);
        }
        for service in mapping(entry.node.get("services"), ignored) {
            expansion.services.entry(service.key.clone()).or_default();
        }
        add(&mut result, entry, &plain, &expansion, variables);
    }
    result
}

/// What templates can read of a Compose file's service, as `hive_image` and so on.
fn variables(service: &Service) -> serde_json::Value {
    let ports = service.ports.iter().map(|port| {
        let published = Some(port.published).filter(|number| *number != 0);
        json!({"published_port": published, "target_port": port.target, "protocol": Protocol::name(port.protocol)})
    });
    let volumes = service
        .mounts
        .iter()
        .filter(|it| it.kind == MountKind::Volume);
    let volumes =
        volumes.map(|it| json!({"type": "volume", "source": it.source, "target": it.target}));
    json!({
        "image": match &service.image {
            Image::Reference(reference) => json!(reference),
            Image::Built { .. } => json!({}),
        },
        "replicas": match service.mode {
            Mode::Replicated(count) => count,
            _ => None,
        },
        "labels": service.labels,
        "ports": Vec::from_iter(ports),
        "volumes": Vec::from_iter(volumes),
    })
}

fn remove_templates(node: &mut Node) {
    let keep = |node: &mut Node| {
        remove_templates(node);
        node.as_text().is_none() || !layers::is_template(node)
    };
    match &mut node.value {
        Value::List(items) => items.retain_mut(keep),
        Value::Map(entries) => entries.retain_mut(|entry| keep(&mut entry.node)),
        _ => {}
    }
}

/// The trees with the evaluated stage's stacks expanded, its top-level `volumes` evaluated and the proxy only if the
/// stage has a route, and those stacks.
pub(crate) fn expand(
    site: &Site,
    evaluation: &Evaluation,
    report: &mut Report<'_>,
) -> (Trees, Vec<Stack>) {
    let (world, stage) = (evaluation.world(), evaluation.stage());
    let mut hosts = site
        .stage(&stage)
        .into_iter()
        .flat_map(|stage| stage.hosts());
    let host = hosts
        .find(|host| host.is_first_hive())
        .map_or("", |host| &host.name);
    let (mut trees, mut stacks) = (world.definitions.clone(), Vec::<Stack>::new());
    let mut bases = BTreeMap::new();
    for (tree, written) in trees.iter_mut().zip(&world.definitions) {
        for volume in child(tree, "volumes")
            .into_iter()
            .flat_map(Node::entries_mut)
        {
            if values::is_available(&volume.node, written, stage, report)
                && let Some(node) = evaluation.node(&volume.node, host, report)
            {
                volume.node = node;
            }
        }
        let Some(expand) = world.expand else { continue };
        if written.get("stacks").is_some() {
            set(tree, "stacks", None);
            tree.section("services");
        }
        for entry in mapping(written.get("stacks"), report) {
            let errors = report.errors();
            if !values::is_available(&entry.node, written, stage, report) {
                continue;
            }
            if stacks.iter().any(|stack| stack.name == entry.key) {
                let message = format!("stack `{}` is defined twice on stage `{stage}`", entry.key);
                report.error(entry.place, message, "rename or remove one of them");
            }
            let Some(settings) = evaluate(entry, evaluation, host, report) else {
                continue;
            };
            let stack = definition::read(&settings, report);
            let Some(mut stack) = stack.filter(|_| report.errors() == errors) else {
                continue;
            };
            let mut expansion = expand(&stack, evaluation.surroundings().as_ref());
            for finding in expansion.findings.drain(..) {
                report.adopt(finding, entry.place);
            }
            if report.errors() == errors || expansion.is_usable {
                check_names(&settings, &expansion, report);
                add(tree, entry, &settings, &expansion, |_| json!({}));
                for (key, service) in expansion.services {
                    let name = service.name.clone();
                    let is_set = |it: &&&str| {
                        evaluation
                            .overriding(&name, &format!("hive_{it}"))
                            .is_some()
                    };
                    let own = ATTRIBUTE_VARIABLES
                        .iter()
                        .filter(is_set)
                        .map(|it| (*it).to_owned());
                    stack
                        .overrides
                        .entry(key)
                        .or_default()
                        .attributes
                        .extend(own);
                    bases.insert(name, service);
                }
                stacks.push(stack);
            }
        }
    }
    let stage = site.stage(&stage).filter(|_| report.errors() == 0);
    let is_needed = |stage| https::Definition::is_needed(&trees, stage, evaluation);
    let proxy = world.proxy.clone().filter(|_| stage.is_none_or(is_needed));
    (
        Trees {
            files: trees,
            proxy,
            bases,
        },
        stacks,
    )
}

/// Evaluates the settings as `host` sees them. Of the services' attributes, only those that decide about ports are
/// needed yet.
fn evaluate(
    entry: &Entry,
    evaluation: &Evaluation,
    host: &str,
    report: &mut Report<'_>,
) -> Option<Entry> {
    let mut settings = entry.clone();
    set(&mut settings.node, "services", None);
    settings.node = evaluation.node(&settings.node, host, report)?;
    for mut service in mapping(entry.node.get("services"), report).iter().cloned() {
        let name = format!("{}_{}", entry.key, service.key);
        for key in ["domain", "http_port"] {
            let value = service
                .node
                .get(key)
                .and_then(|entry| evaluation.node(&entry.node, &name, report));
            set(&mut service.node, key, value.map(|node| node.value));
        }
        settings.node.section("services")?.push(service);
    }
    Some(settings)
}

fn check_names(settings: &Entry, expansion: &Expansion, report: &mut Report<'_>) {
    let services = mapping(settings.node.get("services"), report).iter();
    let mut names = Vec::from_iter(services.map(|service| (service.key.as_str(), service.place)));
    if let Some(list) = settings.node.get("one_shot") {
        let items = values::items(&list.node, "one_shot", report).into_iter();
        names.extend(items.filter_map(|item| Some((item.as_text()?, item.place))));
    }
    for (name, place) in names {
        if !expansion.services.contains_key(name) && !expansion.inactive.contains(name) {
            let message = format!("stack `{}` has no service `{name}`", settings.key);
            report.error(
                place,
                message,
                spelling::advice(name, expansion.services.keys()),
            );
        }
    }
}

/// `written` has the site's attributes with their templates, and `settings` has the evaluated volumes. The definition of
/// each service starts as `initial`.
fn add(
    tree: &mut Node,
    written: &Entry,
    settings: &Entry,
    expansion: &Expansion,
    initial: fn(&Service) -> serde_json::Value,
) {
    let mut push = |section: &str, mut entry: Entry| {
        if entry.node.get("available_on").is_none()
            && let Value::Map(entries) = &mut entry.node.value
        {
            entries.extend(written.node.get("available_on").cloned());
        }
        if let Some(entries) = tree.section(section) {
            entries.push(entry);
        }
    };
    for (name, service) in &expansion.services {
        let overrides = written
            .node
            .get("services")
            .and_then(|all| all.node.get(name));
        let place = overrides.unwrap_or(written).place;
        let mut node = Node::from_json(&initial(service), place.generated());
        let inherited = written.node.get("snapshot_before_update").into_iter();
        for attribute in inherited.chain(overrides.iter().flat_map(|entry| entry.node.entries())) {
            if let Value::Map(entries) = &mut node.value
                && !attribute.node.is_null()
            {
                entries.retain(|entry| entry.key != attribute.key);
                entries.push(attribute.clone());
            }
        }
        push(
            "services",
            Entry {
                key: format!("{}_{name}", written.key),
                place,
                node,
            },
        );
    }
    for volume in settings
        .node
        .get("volumes")
        .iter()
        .flat_map(|all| all.node.entries())
    {
        if let Some(name) = expansion.volumes.get(&volume.key) {
            let mut node = crate::service::declared_volumes::long_form(&volume.node);
            set(&mut node, "name", None);
            push(
                "volumes",
                Entry {
                    key: name.clone(),
                    place: volume.place,
                    node,
                },
            );
        }
    }
}

/// Reports the stacks that were not expanded. Ignoring them would let a deployment prune their services.
pub(crate) fn refuse_unexpanded(tree: &Node, report: &mut Report<'_>) {
    for entry in mapping(tree.get("stacks"), report) {
        definition::read(entry, report);
        report.error(
            entry.place,
            format!("this program cannot read stack `{}`", entry.key),
            "parse the site with `parse_with_stacks`, and call `Site::services`",
        );
    }
}
