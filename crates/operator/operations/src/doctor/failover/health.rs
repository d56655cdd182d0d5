//! Whether the stage can lose any one host.

use anyhow::anyhow;
use bollard::models::{Task, TaskState};
use futures_util::future::join_all;
use hive_inventory::seed::WITNESS;
use hive_storage::doctor::diagnose;
use hive_volumes::freshness::Replicas;
use hive_volumes::sets::Availability;

use crate::error::Result;
use crate::site::phase_context::Context;
use crate::site_status::{self, HostStatus, services};
use crate::storage::mirrored::admin::Admin;
use crate::swarm::cluster::tasks::{Running, is_current, service_name, state};
use crate::{remote, ssh_files};

fn require_none(problems: Vec<String>) -> Result<()> {
    match problems.is_empty() {
        true => Ok(()),
        false => Err(anyhow!(problems.join("\n")).into()),
    }
}

/// Returns the names of the running services, or what is degraded.
pub async fn check(context: &Context<'_>) -> Result<Vec<String>> {
    let config = &ssh_files::config_file(&context.private);
    let hosts = join_all(context.stage.hosts().iter().map(|host| async {
        let status = remote::status_soon(config, &host.name, crate::doctor::CONNECT_SECONDS).await;
        HostStatus {
            host: host.name.clone(),
            error: status.as_ref().err().map(ToString::to_string),
            status: status.ok(),
        }
    }))
    .await;
    require_none(site_status::missing(context.stage, &hosts))?;

    let admin = Admin::connect(&context.private, context.stage).await?;
    let (observation, error) = admin.observe_any().await;
    error.map_or(Ok(()), Err)?;
    let mut problems = Vec::from_iter(
        diagnose(&observation)
            .into_iter()
            .map(|finding| finding.what),
    );
    for (host, report) in &observation.reports {
        problems.extend(
            report
                .as_ref()
                .err()
                .map(|error| format!("{host}: {error}")),
        );
        for (name, volume) in report.iter().flat_map(|report| &report.volumes) {
            let replicas: Replicas<'_> = (observation.reports.iter())
                .filter_map(|(host, report)| {
                    Some((host.as_str(), report.as_ref().ok()?.volumes.get(name)?))
                })
                .collect();
            if volume.part == "copy" && !replicas.is_redundant(host) {
                problems.push(format!(
                    "volume {name} on {host} does not have two up-to-date replicas"
                ));
            }
        }
    }
    let inactive = observation
        .nodes
        .iter()
        .filter(|node| node.availability != Availability::Active);
    let inactive = inactive.filter(|node| {
        node.availability == Availability::Down || !node.labels.contains_key(WITNESS)
    });
    problems.extend(inactive.map(|node| format!("node {} is down, drained or paused", node.host)));
    let running = Running::read(&*admin.cluster()?.manager().await).await?;
    problems.extend(
        services::problems(&running)
            .iter()
            .map(|problem| format!("service {} {problem}", problem.service)),
    );
    require_none(problems)?;
    Ok(with_running_tasks(&running))
}

/// The services that a host's failure can interrupt.
fn with_running_tasks(running: &Running) -> Vec<String> {
    let is_running = |task: &Task| is_current(task) && state(task) == TaskState::RUNNING;
    running
        .services
        .iter()
        .filter(|service| running.of_service(service).any(is_running))
        .map(|service| service_name(service).to_owned())
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn finished_jobs_and_stopped_services_are_not_interrupted() {
        let mut running = Running::default();
        for (name, desired, state) in [
            ("web", "running", "running"),
            ("finished-job", "complete", "complete"),
            ("running-job", "complete", "running"),
            ("stopped", "shutdown", "shutdown"),
        ] {
            let service = json!({"ID": name, "Spec": {"Name": name}});
            let task =
                json!({"ServiceID": name, "DesiredState": desired, "Status": {"State": state}});
            running.services.push(from_value(service).unwrap());
            running.tasks.push(from_value(task).unwrap());
        }
        assert_eq!(with_running_tasks(&running), ["web", "running-job"]);
    }
}
