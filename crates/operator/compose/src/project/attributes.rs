//! The part of a service that the site's logic needs, as a definition of the inventory.

use std::collections::BTreeMap;

use bollard::models::{MountType, ServiceSpec};
use hive_site::stacks::{DEPENDS_ON_LABEL, ONE_SHOT_LABEL, STARTED_LABEL, UNSUPPORTED_LABEL};
use serde_json::{Value, json};

use super::Facts;

const LOCAL_DATA_LABEL: &str = "hive.local-data";

/// Adds `facts` to the specification, and returns the attributes.
pub(super) fn complete(spec: &mut ServiceSpec, facts: &Facts) -> Value {
    let labels = spec.labels.get_or_insert_default();
    // It would become outdated with a release.
    labels.remove(crate::IMAGE_LABEL);
    let local = Vec::from_iter(labels.remove(LOCAL_DATA_LABEL));
    let added = [
        (DEPENDS_ON_LABEL, facts.depends_on.join(" ")),
        (STARTED_LABEL, facts.depends_on_start.join(" ")),
        (UNSUPPORTED_LABEL, facts.unsupported.join(" ")),
        (
            LOCAL_DATA_LABEL,
            [&local[..], &facts.local_data].concat().join(","),
        ),
    ];
    labels.extend(
        added
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(key, value)| (key.into(), value)),
    );
    if facts.is_one_shot {
        labels.insert(ONE_SHOT_LABEL.into(), "true".into());
        spec.mode = Some(crate::service::replicated(0));
    }
    let task = spec.task_template.get_or_insert_default();
    for aliases in task
        .networks
        .iter_mut()
        .flatten()
        .flat_map(|network| &mut network.aliases)
    {
        aliases.extend(facts.aliases.clone());
        aliases.sort();
        aliases.dedup();
    }
    let container = task.container_spec.get_or_insert_default();
    container.privileges.clone_from(&facts.privileges);
    let mounts = container.mounts.iter().flatten();
    let volumes = mounts.filter(|mount| mount.typ == Some(MountType::VOLUME));
    // Swarm expands placeholders in a name, which the inventory does not allow.
    let volumes = volumes.filter(|mount| {
        mount
            .source
            .as_ref()
            .is_some_and(|name| !name.contains("{{"))
    });
    let volumes = volumes.map(|mount| json!({"type": "volume", "source": mount.source, "target": mount.target, "readonly": mount.read_only}));
    let endpoint = spec.endpoint_spec.get_or_insert_default();
    let ports = endpoint.ports.iter().flatten().map(|port| {
        json!({"published_port": port.published_port, "target_port": port.target_port, "protocol": port.protocol, "mode": port.publish_mode})
    });
    let mode = spec.mode.get_or_insert_default();
    let check = container.health_check.as_ref();
    let check = check.filter(|check| check.test.iter().flatten().ne(["NONE"]));
    json!({
        "image": facts.build.as_ref().map_or(json!(container.image), |path| json!({"build": path})),
        "command": container.args.as_ref().filter(|_| facts.is_one_shot),
        "labels": BTreeMap::from_iter(labels.iter()),
        "volumes": Vec::from_iter(volumes),
        "ports": Vec::from_iter(ports),
        "http_port": facts.http_port,
        "endpoint_mode": endpoint.mode,
        "networks": [],
        "mode": mode.global.as_ref().map(|_| "global"),
        "replicas": mode.replicated.as_ref().map(|mode| mode.replicas),
        "healthcheck": check.map(|_| json!({})),
        "placement": task.placement.as_ref().map(|placement| json!({"constraints": placement.constraints, "max_replicas_per_node": placement.max_replicas.filter(|count| *count > 0)})),
        "update_config": spec.update_config.as_ref().map(|update| {
            json!({"parallelism": update.parallelism, "order": update.order, "failure_action": update.failure_action})
        }),
        "rollback_config": spec.rollback_config.as_ref().map(|rollback| json!({"parallelism": rollback.parallelism, "order": rollback.order})),
    })
}
