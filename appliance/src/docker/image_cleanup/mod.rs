//! Removes container images that no current or previous service definition needs, nor a rollback to a snapshot.
//!
//! Workers cannot list services, so they ask a manager. Nothing is removed unless a manager responds.

mod policy;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bollard::Docker;
use bollard::errors::Error;
use bollard::query_parameters::{ListContainersOptions, ListImagesOptions, RemoveImageOptions};
use hyper::body::Bytes;
use serde::Deserialize;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::info;

use super::Client;
use crate::durable;
use crate::logging::notice;
use crate::membership::site::{Place, place};
use crate::paths::Paths;
use crate::peers::{Answers, Questioner};
use crate::status::observe;
use policy::{Cleanup, Image};

/// Where a manager lists the images of the swarm's services.
pub(crate) const PATH: &str = "/v1/service-images";
const REPOSITORIES: &str = "var/lib/hive/service-repositories.json";
const INTERVAL: Duration = Duration::from_secs(600);
const TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Service {
    spec: Option<Spec>,
    previous_spec: Option<Spec>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Spec {
    task_template: Task,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Task {
    container_spec: Option<Container>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Container {
    image: Option<String>,
}

/// `None` unless this host is a manager with quorum.
async fn service_images(socket: &Path) -> Option<BTreeSet<String>> {
    // bollard drops `PreviousSpec`.
    let client = Client::new(socket);
    let list = move || client.get("listing services", TIMEOUT, "/services");
    let services: Vec<Service> = spawn_blocking(list).await.ok()?.ok()?;
    let specs = services.into_iter().flat_map(|s| [s.spec, s.previous_spec]);
    let images = specs.filter_map(|spec| spec?.task_template.container_spec?.image);
    let engine = hive_docker::Engine::at(socket.to_owned());
    let kept = spawn_blocking(move || hive_snapshots::checkpoints::images(&engine));
    Some(images.chain(kept.await.ok()?.ok()?).collect())
}

/// Serves [`PATH`].
pub(crate) fn answers(socket: PathBuf) -> Answers {
    Arc::new(move |_, _| {
        let socket = socket.clone();
        Box::pin(async move { serde_json::to_vec(&service_images(&socket).await).ok() })
    })
}

async fn needed(paths: &Paths) -> Option<BTreeSet<String>> {
    if let Some(images) = service_images(&paths.docker).await {
        return Some(images);
    }
    let Place::Hive(hive) = place(observe::seed(&paths.seed).ok()?.as_ref()) else {
        return None;
    };
    let peers = Questioner::of(&hive).ok()?;
    for peer in peers.hives() {
        if let Ok(response) = peers.ask(peer, PATH, Bytes::from_static(b"null")).await
            && let Ok(Some(images)) = serde_json::from_slice(&response)
        {
            return Some(images);
        }
    }
    None
}

async fn local_images(docker: &Docker) -> Result<Vec<Image>, Error> {
    let images = docker.list_images(None::<ListImagesOptions>).await?;
    let all = ListContainersOptions {
        all: true,
        ..ListContainersOptions::default()
    };
    let containers = docker.list_containers(Some(all)).await?;
    let used: BTreeSet<String> = containers.into_iter().filter_map(|c| c.image_id).collect();
    let images = images.into_iter().map(|image| {
        let references = image.repo_tags.into_iter().chain(image.repo_digests);
        Image {
            references: references.filter(|r| !r.starts_with("<none>")).collect(),
            has_container: used.contains(&image.id),
            id: image.id,
        }
    });
    Ok(images.collect())
}

/// Never forces, so Docker refuses if a container has started to use the image.
async fn remove(docker: &Docker, image: &Image) -> Result<(), Error> {
    for name in image.references.iter().chain([&image.id]) {
        match docker
            .remove_image(name, None::<RemoveImageOptions>, None)
            .await
        {
            // Removing the last tag also removes the digests and the image.
            Ok(_)
            | Err(Error::DockerResponseServerError {
                status_code: 404, ..
            }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

async fn check(paths: &Paths, cleanup: &mut Cleanup, now: Instant) -> Result<(), super::Error> {
    let Some(needed) = needed(paths).await else {
        return Ok(());
    };
    let client = Client::new(&paths.docker);
    let negotiate = Docker::negotiate_version;
    let docker = client
        .request("reading its version", TIMEOUT, negotiate)
        .await?;
    let images = client
        .wait("listing images", TIMEOUT, local_images(&docker))
        .await?;
    let used = observe::state_used(&paths.record).unwrap_or(0);
    for image in cleanup.select(&images, &needed, used, now) {
        let name = image.references.first().unwrap_or(&image.id);
        match remove(&docker, image).await {
            Ok(()) => info!("removed image {name}, which no service needs"),
            Err(error) => info!("keeping unused image {name}: {error}"),
        }
    }
    Ok(())
}

/// Runs until the process exits.
pub(crate) async fn run(paths: Paths) {
    let file = paths.root().join(REPOSITORIES);
    let mut cleanup = Cleanup::default();
    // Without the file, only the images of services that were removed earlier stay.
    let text = fs::read(&file).unwrap_or_default();
    cleanup.repositories = serde_json::from_slice(&text).unwrap_or_default();
    loop {
        sleep(INTERVAL).await;
        let known = cleanup.repositories.len();
        if let Err(error) = check(&paths, &mut cleanup, Instant::now()).await {
            notice!("looking for unused images: {error}");
        }
        if cleanup.repositories.len() > known
            && let Ok(text) = serde_json::to_vec(&cleanup.repositories)
            && let Err(error) = durable::store(&file, &text)
        {
            notice!("{error}");
        }
    }
}

#[cfg(test)]
mod tests {
    use hive_testkit::Engine;

    use super::*;

    #[tokio::test]
    async fn a_real_engine_keeps_the_current_and_previous_images() {
        if let Some(why) = Engine::missing() {
            hive_testkit::skip(why);
            return;
        }
        let directory = tempfile::tempdir().unwrap();
        let engine = Engine::swarm(directory.path());
        for tag in ["web:1", "web:2", "web:3", "other:1"] {
            engine.load(tag, tag);
        }
        let docker = |line: &str| engine.docker(&line.split(' ').collect::<Vec<_>>());
        docker("tag web:1 web:old");
        docker("service create -d --no-resolve-image --replicas 0 --name web web:2");
        docker("service update -d --no-resolve-image --image web:3 web");
        let (paths, mut cleanup) = (Paths::below(directory.path()), Cleanup::default());
        let start = Instant::now();
        for now in [start, start + Duration::from_secs(24 * 3600)] {
            check(&paths, &mut cleanup, now).await.unwrap();
        }
        let list = docker("image ls --format {{.Repository}}:{{.Tag}}");
        let left: BTreeSet<&str> = list.lines().collect();
        assert_eq!(left, ["other:1", "web:2", "web:3"].into());
    }
}
