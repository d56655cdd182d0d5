//! Keeps the data of the site's stacks out of volumes without a name.
//!
//! Docker Compose passes such a volume on to a service's next container, so published files rely on it. Swarm gives each
//! task an empty one.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::anyhow;
use bollard::Docker;
use bollard::models::{ServiceSpec, TaskState};
use hive_deploy::actual::Actual;
use hive_deploy::plan::{Action, Plan};
use serde::Serialize;

use super::connected::Connected;
use super::first_mount::FirstMount;
use super::local_data;
use crate::error::{CommandError, Result};
use crate::swarm::cluster::Cluster;
use crate::swarm::cluster::tasks::{self, Running};
use crate::workloads::stack::declared;

/// The paths at which a service has such a volume that the site has not accepted. `None` if no engine has its image.
async fn paths(engines: &BTreeMap<String, Docker>, spec: &ServiceSpec) -> Option<Vec<String>> {
    let image = spec
        .task_template
        .as_ref()?
        .container_spec
        .as_ref()?
        .image
        .as_ref()?;
    Some(local_data::anonymous(
        spec,
        &local_data::declared(engines, image).await?,
    ))
}

/// Refuses a plan that gives a service such a volume, or that replaces one with an empty volume. The images must have
/// been pulled.
pub(crate) async fn refuse(
    cluster: &Cluster,
    connected: &mut Connected<'_>,
    plan: &Plan,
    actual: &Actual,
) -> Result<()> {
    let mut undecided = Vec::new();
    for step in plan
        .steps
        .iter()
        .filter(|step| step.action != Action::Unchanged)
    {
        let Some((spec, stack)) = step
            .spec()
            .and_then(|spec| Some((spec, declared::stack_of(spec)?)))
        else {
            continue;
        };
        let found = actual.services.get(&step.name);
        let old = match found {
            Some(found) => paths(&connected.engines, &found.spec).await,
            None => Some(Vec::new()),
        };
        let Some(old) = old else { continue };
        let new = paths(&connected.engines, spec).await.unwrap_or_default();
        for path in new.iter().filter(|path| !old.contains(path)) {
            undecided.push(format!(
                "service {} at {path}: {}",
                step.name,
                local_data::decisions(spec, stack, path)
            ));
        }
        let is_running = found
            .and_then(|found| found.tasks)
            .is_some_and(|(running, _)| running > 0);
        for path in old.iter().filter(|_| is_running) {
            let Some(first) = FirstMount::at(&step.name, spec, path) else {
                continue;
            };
            if first.initialize(cluster, connected).await? {
                let error = anyhow!(
                    "service {} has its data at {path} in a volume without a name, and volume {} is empty; no service was changed",
                    step.name,
                    first.volume
                );
                return Err(CommandError::from(error)
                    .hint("`hive status` prints the commands that copy the data; do not stop the service, which deletes it")
                    .hint(format!("to start without the data instead, run `hive docker service rm {}`", step.name)));
            }
        }
    }
    match undecided.is_empty() {
        true => Ok(()),
        false => Err(anyhow!(undecided.join("\n"))
            .context("data would be in volumes without a name, which every restart empties; no service was changed")
            .into()),
    }
}

/// Data that a running task has in a volume without a name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Endangered {
    /// The service.
    pub service: String,
    /// Its stack.
    pub stack: String,
    /// The path in the container.
    pub path: String,
    /// The task's host.
    pub host: String,
    /// The ID of the task's container.
    pub container: String,
}

/// The first running task of each service that has such data, as far as `engines` have the images.
pub(crate) async fn find(engines: &BTreeMap<String, Docker>, swarm: &Running) -> Vec<Endangered> {
    let mut found = Vec::new();
    for service in &swarm.services {
        let Some((spec, stack)) = service
            .spec
            .as_ref()
            .and_then(|spec| Some((spec, declared::stack_of(spec)?)))
        else {
            continue;
        };
        let mut running = swarm
            .of_service(service)
            .filter(|task| tasks::state(task) == TaskState::RUNNING);
        let Some((host, container)) = running.find_map(|task| {
            let status = task.status.as_ref()?.container_status.as_ref()?;
            Some((swarm.host(task)?, status.container_id.as_ref()?))
        }) else {
            continue;
        };
        found.extend(
            paths(engines, spec)
                .await
                .into_iter()
                .flatten()
                .map(|path| Endangered {
                    service: tasks::service_name(service).to_owned(),
                    stack: stack.to_owned(),
                    path,
                    host: host.to_owned(),
                    container: container.chars().take(12).collect(),
                }),
        );
    }
    found.sort_by(|a, b| a.service.cmp(&b.service));
    found
}

impl fmt::Display for Endangered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            service,
            stack,
            path,
            host,
            container,
        } = self;
        let key = declared::key(service, stack);
        let volume = format!("{service}_{}", hive_compose::project::slug(path));
        let source = format!("{container}:{path}/.");
        let source = match source
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "/.:_-".contains(c))
        {
            true => source,
            false => format!("'{}'", source.replace('\'', r"'\''")),
        };
        write!(
            f,
            "service {service} has {path} in a volume without a name, which its next restart empties\n  \
             If that data is expendable, write `{key}:{path}: none` in `volumes` of stack {stack}. To keep it, write a size \
             there instead, and run:\n    \
             hive build-volumes\n    \
             hive ssh -t {host} -- docker pause {container}\n    \
             hive ssh -t {host} -- docker cp {source} - >{volume}.tar\n    \
             hive volumes import {volume} --from {volume}.tar\n    \
             hive apply"
        )
    }
}
