//! Stops the services of a volume during its conversion. Each remembers in a label how to start again.

use bollard::Docker;
use bollard::models::ServiceSpec;
use bollard::query_parameters::{InspectServiceOptions, UpdateServiceOptions};
use hive_deploy::from_site::mirrored::{self, DRIVER};

use crate::error::Result;
use crate::swarm::single_node::CONVERTING;
use crate::workloads::deployment::connected::{Connected, told};

/// No node has this label, so it stops a global service.
const NOWHERE: &str = "node.labels.hive.converting == true";

fn constraints(spec: &mut ServiceSpec) -> &mut Vec<String> {
    let placement = spec
        .task_template
        .get_or_insert_default()
        .placement
        .get_or_insert_default();
    placement.constraints.get_or_insert_default()
}

fn replicas(spec: &mut ServiceSpec) -> Option<&mut i64> {
    spec.mode.as_mut()?.replicated.as_mut()?.replicas.as_mut()
}

pub(super) fn stop(spec: &mut ServiceSpec, volume: &str) {
    let count = replicas(spec).map(std::mem::take);
    if spec.mode.as_ref().is_some_and(|mode| mode.global.is_some())
        && !constraints(spec).iter().any(|it| it == NOWHERE)
    {
        constraints(spec).push(NOWHERE.into());
    }
    let count = count.map(|count| count.to_string()).unwrap_or_default();
    let label = spec.labels.get_or_insert_default().entry(CONVERTING.into());
    label.or_insert(format!("{volume}={count}"));
}

pub(super) fn start(spec: &mut ServiceSpec) {
    let Some(label) = spec
        .labels
        .as_mut()
        .and_then(|labels| labels.remove(CONVERTING))
    else {
        return;
    };
    let count = label
        .split_once('=')
        .and_then(|(_, count)| count.parse().ok());
    match replicas(spec).zip(count) {
        Some((replicas, count)) => *replicas = count,
        None => constraints(spec).retain(|it| it != NOWHERE),
    }
}

/// Gives the mounts of `volume` the driver, the constraint and the defaults that a deployment would.
pub(super) fn mirror(spec: &mut ServiceSpec, volume: &str) {
    let containers = spec
        .task_template
        .iter_mut()
        .flat_map(|task| &mut task.container_spec);
    let mounts = containers.flat_map(|container| container.mounts.iter_mut().flatten());
    for mount in mounts.filter(|mount| mount.source.as_deref() == Some(volume)) {
        let options = mount.volume_options.get_or_insert_default();
        options.driver_config.get_or_insert_default().name = Some(DRIVER.into());
    }
    let own = format!("node.labels.{} == true", mirrored::label(volume));
    let (prefix, all) = (
        format!("node.labels.{}", mirrored::label("")),
        constraints(spec),
    );
    if !all.contains(&own) {
        let next = all
            .iter()
            .position(|it| it.starts_with(&prefix) && *it > own);
        all.insert(next.unwrap_or(all.len()), own);
    }
    // Otherwise the next deployment would restart the service for them.
    hive_deploy::failover::apply_defaults(spec);
}

/// Applies `change`, which may be repeated, to the present definition of each service.
pub(super) async fn update(
    connected: &mut Connected<'_>,
    names: &[String],
    change: impl Fn(&mut ServiceSpec),
) -> Result<()> {
    for name in names {
        let change = &change;
        let update = |docker: Docker| async move {
            let found = docker
                .inspect_service(name, None::<InspectServiceOptions>)
                .await?;
            let version = found
                .version
                .and_then(|version| version.index)
                .unwrap_or_default();
            let old = found.spec.unwrap_or_default();
            let mut spec = old.clone();
            change(&mut spec);
            if spec == old {
                return Ok(());
            }
            let options = UpdateServiceOptions {
                version: hive_deploy::apply::version_number(version)?,
                ..UpdateServiceOptions::default()
            };
            docker
                .update_service(name, spec, options, None)
                .await
                .map(drop)
        };
        let doing = format!("updating service {name}");
        connected.swarm.ask(&doing, update).await.map_err(told)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_converted_service_gets_the_failover_defaults_once() {
        let container = json!({"Mounts": [{"Source": "db"}]});
        let spec = json!({"Labels": {"HIVE_VIP": "192.0.2.9"}, "TaskTemplate": {"ContainerSpec": container}});
        let mut spec = serde_json::from_value(spec).unwrap();
        mirror(&mut spec, "db");
        let converted = spec.clone();
        assert!(hive_deploy::failover::apply_defaults(&mut spec).is_empty());
        assert_eq!(spec, converted);
    }

    #[test]
    fn a_service_starts_as_it_was_after_repeated_stops() {
        for mode in [
            json!({"Replicated": {"Replicas": 2}}),
            json!({"Global": {}}),
        ] {
            let spec = json!({"Labels": {}, "Mode": mode, "TaskTemplate": {"Placement": {"Constraints": ["node.role == manager"]}}});
            let before: ServiceSpec = serde_json::from_value(spec).unwrap();
            let mut spec = before.clone();
            stop(&mut spec, "db");
            stop(&mut spec, "db");
            assert!(
                replicas(&mut spec) == Some(&mut 0) || constraints(&mut spec)[1..] == [NOWHERE]
            );
            start(&mut spec);
            start(&mut spec);
            assert_eq!(spec, before);
        }
    }
}
