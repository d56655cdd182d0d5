//! Finds the images of deployed services that a host lacks, as after it was added or replaced, and pulls them.

use std::collections::{BTreeMap, BTreeSet};

use bollard::Docker;
use bollard::query_parameters::{ListImagesOptions, ListServicesOptions};
use futures_util::future::join_all;
use hive_builder::lock::images::ImageLock;
use hive_deploy::images::PullState;
use hive_inventory::jobs::is_runner;
use hive_records::placement;
use hive_volumes::sets::readiness::has_image;

use super::connected::{Connected, told};
use super::pulls;
use crate::error::Result;
use crate::output;
use crate::site::credentials;
use crate::site::phase_context::Context;
use crate::swarm::cluster::{Cluster, session};
use crate::workloads::desired::{self, Purpose};
use crate::workloads::pins::copies;

/// An image that a host would have to pull before it could run a service.
pub(crate) struct Missing {
    pub service: String,
    pub image: String,
    pub host: String,
}

/// The IDs, tags and digests of each host's images. A host that does not respond is left out.
pub(crate) async fn references(
    engines: &BTreeMap<String, Docker>,
) -> BTreeMap<String, Vec<String>> {
    let lists = engines.iter().map(|(host, docker)| async move {
        let images = docker.list_images(None::<ListImagesOptions>).await.ok()?;
        let references = (images.into_iter())
            .flat_map(|image| [vec![image.id], image.repo_tags, image.repo_digests].concat());
        Some((host.clone(), references.collect()))
    });
    join_all(lists).await.into_iter().flatten().collect()
}

/// What the reachable hosts lack for the services that their constraints admit.
pub(crate) async fn find(connected: &mut Connected<'_>) -> Result<Vec<Missing>> {
    let list = |docker: Docker| async move {
        let services = docker.list_services(None::<ListServicesOptions>);
        tokio::try_join!(services, docker.list_nodes(None))
    };
    let listed = connected.swarm.ask("listing services and nodes", list);
    let (services, nodes) = listed.await.map_err(told)?;
    if services.is_empty() {
        return Ok(Vec::new());
    }
    let nodes = Vec::from_iter(nodes.iter().map(placement::node));
    let references = references(&connected.service_engines()).await;
    let mut missing = Vec::new();
    for spec in services.iter().flat_map(|service| &service.spec) {
        if is_runner(&spec.labels) {
            continue;
        }
        let service = placement::service(spec, |_| false);
        for (host, local) in &references {
            let mut own = nodes.iter().filter(|node| node.host == *host);
            if !service.image.is_empty()
                && !has_image(&service.image, local)
                && own.any(|node| node.may_satisfy(&service.constraints, &nodes))
            {
                missing.push(Missing {
                    service: service.name.clone(),
                    image: service.image.clone(),
                    host: host.clone(),
                });
            }
        }
    }
    missing.sort_by(|a, b| a.service.cmp(&b.service));
    Ok(missing)
}

/// Pulls what the hosts lack, and returns a message for each image that could not be pulled.
pub(crate) fn pull(context: &Context<'_>) -> Result<Vec<String>> {
    let work = async {
        let cluster = Cluster::connect(&context.private, context.stage).await?;
        let mut connected = Connected::to_all(&cluster, "skipping its images").await;
        let mut by_host: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for missing in find(&mut connected).await? {
            let images = by_host.entry(missing.host).or_default();
            images.insert(missing.image);
        }
        if by_host.is_empty() {
            return Ok(Vec::new());
        }
        let (_, evaluation, registry) = desired::reading(context, Purpose::WithoutContents)?;
        let credentials = &credentials::for_services(context, &evaluation, &registry)?;
        let _tunnels = crate::site::proxy::forward(context)?;
        let pulls = by_host.iter().map(|(host, images)| {
            output::say(&format!(
                "pulling {} missing images on {host}",
                images.len()
            ));
            pulls::on_host(host, &connected.engines[host], images, credentials)
        });
        let pulls = Vec::from_iter(join_all(pulls).await.into_iter().flatten());
        let (lock, engines) = (
            ImageLock::load(&context.folder.root)?,
            connected.service_engines(),
        );
        let copies = copies::rescue(context, &engines, &lock, &pulls).await?;
        let errors = pulls.into_iter().filter_map(|pull| match pull.state {
            PullState::Failed { .. } if copies.contains_key(&pull.image) => Some(format!(
                "{} lacks the image {}; `hive apply` now offers to restart its services from the copy in the site registry",
                pull.host, pull.image
            )),
            PullState::Failed { why } => Some(format!(
                "{} lacks the image {}, which cannot be pulled: {why}",
                pull.host, pull.image
            )),
            _ => None,
        });
        Ok(errors.collect())
    };
    session::run_part(work, || "interrupted; some images were not pulled".into())
}
