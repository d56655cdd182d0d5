//! Finds the data that running tasks have in volumes without a name.
//!
//! Docker Compose passes such a volume on to a service's next container, so published files rely on it. Swarm gives each
//! task an empty one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bollard::Docker;
use bollard::models::{ImageConfig, ServiceSpec, TaskState};
use futures_util::future::join_all;
use hive_access::local_data::Service;
use serde::Serialize;

use crate::swarm::cluster::tasks::{self, Running};

/// The configurations of those images that an engine has.
pub(super) async fn configurations(
    engines: &BTreeMap<String, Docker>,
    images: impl IntoIterator<Item = String>,
) -> BTreeMap<String, ImageConfig> {
    let inspect = async |image: String| {
        for engine in engines.values() {
            if let Ok(found) = engine.inspect_image(&image).await {
                return Some((image, found.config.unwrap_or_default()));
            }
        }
        None
    };
    let inspections = BTreeSet::from_iter(images).into_iter().map(inspect);
    join_all(inspections).await.into_iter().flatten().collect()
}

/// The paths at which a service has such a volume that the site has not accepted.
pub(super) async fn paths(
    engines: &BTreeMap<String, Docker>,
    spec: &ServiceSpec,
) -> BTreeSet<String> {
    let containers = spec
        .task_template
        .iter()
        .flat_map(|task| &task.container_spec);
    let images = configurations(engines, containers.filter_map(|it| it.image.clone())).await;
    let declared = images
        .into_values()
        .flat_map(|it| it.volumes.unwrap_or_default());
    Service::of(spec).anonymous(&Vec::from_iter(declared))
}

/// Data that a running task has in a volume without a name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Endangered {
    /// The service.
    pub service: String,
    /// Its stack, if it has one.
    pub stack: Option<String>,
    /// The path in the container.
    pub path: String,
    /// The task's host.
    pub host: String,
    /// The ID of the task's container.
    pub container: String,
}

/// The first running task of each of hive's services that has such data, as far as `engines` have the images.
pub(crate) async fn find(engines: &BTreeMap<String, Docker>, swarm: &Running) -> Vec<Endangered> {
    let mut found = Vec::new();
    for service in &swarm.services {
        let own = Service::of(&service.spec);
        let Some(spec) = service.spec.as_ref().filter(|_| own.is_managed()) else {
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
                .map(|path| Endangered {
                    service: tasks::service_name(service).to_owned(),
                    stack: own.stack().map(|(stack, _)| stack.to_owned()),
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
        let volume = format!("{service}_{}", hive_compose::project::slug(path));
        let source = format!("{container}:{path}/.");
        let source = shlex::try_quote(&source).map_err(|_| fmt::Error)?;
        let (discard, keep) = match stack {
            Some(stack) => {
                let key = crate::workloads::stack::declared::key(service, stack);
                let line = format!(
                    "write `{key}:{path}: none` in `volumes` of stack {stack} in the inventory"
                );
                (line, "write a size there instead".to_owned())
            }
            None => (
                format!(
                    "add `{}: {path}` to its `labels`",
                    hive_access::local_data::DISPOSABLE_LABEL
                ),
                format!("mount a mirrored volume {volume} there"),
            ),
        };
        write!(
            f,
            "service {service} has {path} in a volume without a name, which its next restart empties\n  \
             If that data is expendable, {discard}.\n  \
             To keep it, {keep}, and run:\n    \
             hive build-volumes\n    \
             hive ssh -t {host} -- docker pause {container}\n    \
             hive ssh -t {host} -- docker cp {source} - >{volume}.tar\n    \
             hive volumes import {volume} --from {volume}.tar\n    \
             hive apply"
        )
    }
}
