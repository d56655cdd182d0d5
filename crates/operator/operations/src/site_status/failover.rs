//! Finds the services with mirrored volumes that have no second usable host.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Context as _;
use futures_util::future::join_all;
use hive_records::placement;
use hive_volumes::sets::readiness::{self, Readiness, has_image};
use serde::Serialize;

use super::HostStatus;
use super::capacity::Shortage;
use crate::error::Result;
use crate::swarm::cluster::Link;
use crate::swarm::cluster::tasks::{Running, is_current};
use crate::workloads::deployment::anonymous_volumes::{self, Endangered};
use crate::workloads::deployment::missing_images;

/// The result of checking the services with mirrored volumes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// Those that cannot fail over.
    pub problems: Vec<Readiness>,
    /// Why they could not be checked.
    pub error: Option<String>,
    /// The hosts whose tasks, with or without volumes, would not fit on the others.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub capacity: Vec<Shortage>,
    /// The data that no new task would get.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub anonymous_volumes: Vec<Endangered>,
}

impl Report {
    /// One line per problem; empty if there is none.
    pub fn text(&self) -> String {
        let line = |problem: &Readiness| {
            let name = &problem.service;
            format!("problem: service {name} {problem}; see `hive doctor volumes`\n")
        };
        let error = (self.error.iter()).map(|error| format!("failover was not checked: {error}\n"));
        let capacity = self
            .capacity
            .iter()
            .map(|shortage| format!("warning: {shortage}; see `hive top`\n"));
        self.problems
            .iter()
            .map(line)
            .chain(capacity)
            .chain(
                self.anonymous_volumes
                    .iter()
                    .map(|data| format!("warning: {data}\n")),
            )
            .chain(error)
            .collect()
    }
}

/// Reads the images' volumes from the manager, which has all images unless it runs no task, as a witness does not.
pub(super) async fn endangered(
    manager: &Link,
    ssh_config: &Path,
    sockets: &Path,
    hosts: &[HostStatus],
    swarm: &Running,
) -> Vec<Endangered> {
    let short = |host: &str| host.split('.').next().unwrap_or_default().to_owned();
    let tasks = swarm.tasks.iter().filter(|task| is_current(task));
    let busy = BTreeSet::from_iter(tasks.filter_map(|task| swarm.host(task)).map(short));
    let other = hosts
        .iter()
        .find(|host| host.status.is_some() && busy.contains(&short(&host.host)));
    let link = match other.filter(|_| !busy.contains(&short(manager.host()))) {
        Some(other) => Link::open(ssh_config, &other.host, sockets.join("images"))
            .await
            .ok(),
        None => None,
    };
    let engines = [manager]
        .into_iter()
        .chain(&link)
        .map(|link| (link.host().to_owned(), link.docker()));
    anonymous_volumes::find(&engines.collect(), swarm).await
}

/// Queries the manager, and then the hosts that such services depend on. Sockets are created in `sockets`.
pub(super) async fn problems(
    manager: &Link,
    ssh_config: &Path,
    sockets: &Path,
    hosts: &[HostStatus],
) -> Result<Vec<Readiness>> {
    let statuses = || hosts.iter().filter_map(|host| host.status.as_ref());
    if statuses().all(|status| status.volumes.iter().all(|all| all.volumes.is_empty())) {
        return Ok(Vec::new());
    }
    let epochs = statuses().filter_map(|status| Some(status.swarm.as_ref()?.known.as_ref()?.epoch));
    let (docker, epoch) = (manager.docker(), epochs.max().unwrap_or(0));
    let read = async {
        let records = hive_records::list(&docker).await?;
        tokio::try_join!(
            placement::cluster(&docker, &records, epoch, |_| false),
            placement::read_single_host(&docker)
        )
    };
    let (cluster, single_host) = read.await.context("reading the volume records")?;
    let mut services = readiness::reported(&cluster, &single_host);
    let usable = BTreeSet::from_iter(services.iter().flat_map(|service| &service.usable));
    let responding = hosts.iter().filter(|host| host.status.is_some());
    let links = responding.enumerate().map(async |(index, host)| {
        let name = host.host.split('.').next()?.to_owned();
        usable.contains(&name).then_some(())?;
        let link = Link::open(ssh_config, &host.host, sockets.join(index.to_string()));
        Some((name, link.await.ok()?))
    });
    let links = Vec::from_iter(join_all(links).await.into_iter().flatten());
    let engines = links
        .iter()
        .map(|(name, link)| (name.clone(), link.docker()));
    let images = missing_images::references(&BTreeMap::from_iter(engines)).await;
    for service in &mut services {
        service.check_images(|host, image| images.get(host).is_some_and(|l| !has_image(image, l)));
    }
    services.retain(|service| !service.can_fail_over());
    Ok(services)
}
