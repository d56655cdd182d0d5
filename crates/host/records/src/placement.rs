//! Reads the services and nodes that the placement of volumes depends on.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bollard::Docker;
use bollard::errors::Error;
use bollard::models::{
    self, MountType, NodeSpecAvailabilityEnum, NodeState, ServiceSpec,
    ServiceSpecUpdateConfigOrderEnum, TaskState,
};
use bollard::query_parameters::{ListServicesOptions, ListTasksOptions};
use hive_inventory::jobs::{JOBS_LABEL, is_runner};
use hive_volumes::record::document::CONFIG_PREFIX;
use hive_volumes::sets::{Availability, Cluster, Node, Service, readiness};

use crate::Records;

/// Converts a service. Its `volumes` are the mounted ones for which `is_mirrored` is true, and it has no tasks.
pub fn service(spec: &ServiceSpec, is_mirrored: impl Fn(&str) -> bool) -> Service {
    let task = spec.task_template.as_ref();
    let container = task.and_then(|task| task.container_spec.as_ref());
    let mounts = container.iter().flat_map(|c| c.mounts.iter().flatten());
    let volumes = mounts.filter(|mount| mount.typ == Some(MountType::VOLUME));
    let placement = task.and_then(|task| task.placement.as_ref());
    let constraints = (placement.iter()).flat_map(|p| p.constraints.iter().flatten());
    let own_constraint = format!("node.labels.{CONFIG_PREFIX}");
    let mode = spec.mode.clone().unwrap_or_default();
    let replicas = mode.replicated.and_then(|mode| mode.replicas).unwrap_or(1);
    let order = spec.update_config.as_ref().and_then(|update| update.order);
    Service {
        name: spec.name.clone().unwrap_or_default(),
        image: container.and_then(|c| c.image.clone()).unwrap_or_default(),
        volumes: (volumes.filter_map(|mount| mount.source.clone()))
            .filter(|name| is_mirrored(name))
            .collect(),
        constraints: (constraints.filter(|text| !text.starts_with(&own_constraint)))
            .cloned()
            .collect(),
        is_concurrent: replicas > 1
            || spec
                .labels
                .as_ref()
                .is_some_and(|labels| labels.contains_key(JOBS_LABEL))
            || mode.global.is_some()
            || mode.global_job.is_some()
            || (mode.replicated_job.as_ref()).is_some_and(|job| job.max_concurrent > Some(1))
            || order == Some(ServiceSpecUpdateConfigOrderEnum::START_FIRST),
        is_stopped: replicas == 0 || mode.replicated_job.is_some() || mode.global_job.is_some(),
        running_on: BTreeSet::new(),
    }
}

/// The names of the services that set [`readiness::LABEL`] to `false`, because they are meant to have only one host.
pub fn single_host(services: &[models::Service]) -> BTreeSet<String> {
    let name = |service: &models::Service| {
        let spec = service.spec.as_ref()?;
        let label = spec.labels.as_ref()?.get(readiness::LABEL)?;
        (!readiness::expects_failover(label)?).then(|| spec.name.clone())?
    };
    services.iter().filter_map(name).collect()
}

/// Reads [`single_host`] from the swarm.
pub async fn read_single_host(docker: &Docker) -> Result<BTreeSet<String>, Error> {
    let filter = ("label".to_owned(), vec![readiness::LABEL.to_owned()]);
    let options = ListServicesOptions {
        filters: Some(HashMap::from([filter])),
        ..ListServicesOptions::default()
    };
    Ok(single_host(&docker.list_services(Some(options)).await?))
}

/// Converts a node.
pub fn node(node: &models::Node) -> Node {
    let spec = node.spec.clone().unwrap_or_default();
    let description = node.description.clone().unwrap_or_default();
    let status = node.status.clone().unwrap_or_default();
    let platform = description.platform.unwrap_or_default();
    let engine_labels = description.engine.and_then(|engine| engine.labels);
    let attributes = [
        ("node.role", spec.role.map(|role| role.to_string())),
        ("node.ip", status.addr),
        ("node.platform.os", platform.os),
        ("node.platform.arch", platform.architecture),
    ];
    Node {
        id: node.id.clone().unwrap_or_default(),
        host: description.hostname.unwrap_or_default(),
        // After an election, all nodes are `unknown` until they have registered again.
        availability: match spec.availability {
            _ if status.state == Some(NodeState::DOWN) => Availability::Down,
            Some(NodeSpecAvailabilityEnum::DRAIN) => Availability::Drained,
            Some(NodeSpecAvailabilityEnum::PAUSE) => Availability::Paused,
            _ => Availability::Active,
        },
        labels: spec.labels.into_iter().flatten().collect(),
        engine_labels: engine_labels.into_iter().flatten().collect(),
        attributes: (attributes.into_iter())
            .filter_map(|(key, value)| Some((key, value?)))
            .collect(),
    }
}

/// Reads the nodes, the policy and the services that mount `records`, and where those run if `needs_tasks`.
pub async fn cluster(
    docker: &Docker,
    records: &Records,
    epoch: u64,
    needs_tasks: impl FnOnce(&Cluster) -> bool,
) -> Result<Cluster, Error> {
    let mut cluster = Cluster {
        records: records.volumes.clone(),
        nodes: docker.list_nodes(None).await?.iter().map(node).collect(),
        policy: crate::policy(docker).await?,
        services: Vec::new(),
        epoch,
    };
    if records.volumes.is_empty() {
        return Ok(cluster);
    }
    let mut indexes = BTreeMap::new();
    for found in docker.list_services(None::<ListServicesOptions>).await? {
        let spec = found.spec.unwrap_or_default();
        let service = service(&spec, |name| records.volumes.contains_key(name));
        // A job follows its service, and must not influence the placement.
        if !service.volumes.is_empty() && !is_runner(&spec.labels) {
            indexes.insert(found.id, cluster.services.len());
            cluster.services.push(service);
        }
    }
    if cluster.services.is_empty() || !needs_tasks(&cluster) {
        return Ok(cluster);
    }
    let filter = ("desired-state".to_owned(), vec!["running".to_owned()]);
    let filters = Some(HashMap::from([filter]));
    for task in docker
        .list_tasks(Some(ListTasksOptions { filters }))
        .await?
    {
        let node = (cluster.nodes.iter()).find(|node| Some(&node.id) == task.node_id.as_ref());
        if task.status.and_then(|status| status.state) == Some(TaskState::RUNNING)
            && let Some((node, index)) = node.zip(indexes.get(&task.service_id))
        {
            let hosts = &mut cluster.services[*index].running_on;
            hosts.insert(node.host.clone());
        }
    }
    Ok(cluster)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn converted(mut spec: Value) -> Service {
        spec["TaskTemplate"] = json!({
            "ContainerSpec": {"Mounts": [
                {"Type": "volume", "Source": "db"},
                {"Type": "volume", "Source": "cache"},
                {"Type": "bind", "Source": "/db"},
            ]},
            "Placement": {"Constraints": ["node.role == manager", "node.labels.hive.volume.db == true"]},
        });
        service(&from_value(spec).unwrap(), |name| name.ends_with("db"))
    }

    #[test]
    fn only_mirrored_volumes_and_the_sites_constraints_count() {
        let service = converted(json!({}));
        assert_eq!(service.volumes, BTreeSet::from(["db".to_owned()]));
        assert_eq!(service.constraints, ["node.role == manager"]);
    }

    #[test]
    fn only_the_label_false_marks_a_service_as_single_host() {
        for (value, expected) in [
            ("false", true),
            ("False", true),
            ("true", false),
            ("", false),
        ] {
            let service = json!({"Spec": {"Name": "a", "Labels": {readiness::LABEL: value}}});
            let names = single_host(&[from_value(service).unwrap()]);
            assert_eq!(names.contains("a"), expected, "{value}");
        }
    }

    #[test]
    fn the_mode_and_the_update_order_decide_whether_tasks_overlap() {
        let replicas = |count: u8| json!({"Mode": {"Replicated": {"Replicas": count}}});
        for (spec, expected) in [
            (replicas(0), (false, true)),
            (replicas(1), (false, false)),
            (replicas(2), (true, false)),
            (json!({"Mode": {"Global": {}}}), (true, false)),
            (json!({"Mode": {"ReplicatedJob": {}}}), (false, true)),
            (json!({"Labels": {JOBS_LABEL: "true"}}), (true, false)),
            (
                json!({"UpdateConfig": {"Order": "start-first"}}),
                (true, false),
            ),
        ] {
            let service = converted(spec.clone());
            assert_eq!(
                (service.is_concurrent, service.is_stopped),
                expected,
                "{spec}"
            );
        }
    }
}
