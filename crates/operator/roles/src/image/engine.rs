//! Image transfers to and from a Docker engine.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Seek;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use bollard::Docker;
use bollard::auth::DockerCredentials;
use bollard::errors::Error;
use bollard::models::ImageInspect;
use bollard::query_parameters::{
    CreateImageOptions, ImportImageOptions, PushImageOptions, TagImageOptions,
};
use futures_util::{Stream, TryStreamExt};
use hive_deploy::logins;
use tokio_util::io::ReaderStream;

/// The engine responds to a commit or an upload only when it is complete.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// An engine and the registry logins that it is given.
pub struct Engine {
    pub(super) docker: Docker,
    pub(super) credentials: BTreeMap<String, DockerCredentials>,
}

impl Engine {
    /// `credentials` is keyed as [`logins::Logins`].
    pub fn new(docker: Docker, credentials: BTreeMap<String, DockerCredentials>) -> Self {
        Self {
            docker: docker.with_timeout(TIMEOUT),
            credentials,
        }
    }

    fn login(&self, reference: &str) -> Option<DockerCredentials> {
        logins::for_image(&self.credentials, reference).cloned()
    }

    pub(super) async fn inspect(&self, reference: &str) -> Result<Option<ImageInspect>> {
        found(self.docker.inspect_image(reference).await)
            .with_context(|| format!("inspecting {reference}"))
    }

    pub(super) async fn pull(&self, reference: &str) -> Result<()> {
        // Without a tag or digest, Docker pulls every tag.
        let pinned = reference
            .rsplit('/')
            .next()
            .is_some_and(|name| name.contains(':'));
        let options = CreateImageOptions {
            from_image: Some(reference.to_owned()),
            tag: (!pinned).then(|| "latest".to_owned()),
            ..Default::default()
        };
        let progress = self
            .docker
            .create_image(Some(options), None, self.login(reference));
        drain(progress)
            .await
            .with_context(|| format!("pulling {reference}"))
    }

    /// Points `NAME:TAG` at an image.
    pub(super) async fn tag(&self, image: &str, name: &str) -> Result<()> {
        let (repository, tag) = name.rsplit_once(':').unwrap_or((name, "latest"));
        let options = TagImageOptions {
            repo: Some(repository.to_owned()),
            tag: Some(tag.to_owned()),
        };
        let tagged = self.docker.tag_image(image, Some(options)).await;
        (tagged.map_err(message)).with_context(|| format!("tagging {image} as {name}"))
    }

    pub(super) async fn push(&self, repository: &str) -> Result<()> {
        let options = PushImageOptions {
            tag: Some("latest".to_owned()),
            ..Default::default()
        };
        let progress = self
            .docker
            .push_image(repository, Some(options), self.login(repository));
        drain(progress).await.with_context(|| {
            format!("pushing {repository} (`hive setup-hosts` starts the registry)")
        })
    }

    pub(super) async fn load(&self, archive: File) -> Result<()> {
        let body = bollard::body_try_stream(upload(archive)?);
        let progress = self
            .docker
            .import_image(ImportImageOptions::default(), body, None);
        drain(progress).await.context("loading the base image")
    }
}

pub(super) fn upload(mut file: File) -> Result<ReaderStream<tokio::fs::File>> {
    file.rewind()?;
    Ok(ReaderStream::with_capacity(file.into(), 1 << 18))
}

/// Reduces an error to the engine's message.
pub(super) fn message(error: Error) -> anyhow::Error {
    anyhow!(hive_deploy::error::told(&error))
}

/// Maps "not found" to `None`.
pub(super) fn found<T>(result: Result<T, Error>) -> Result<Option<T>> {
    match result {
        Err(Error::DockerResponseServerError {
            status_code: 404, ..
        }) => Ok(None),
        other => other.map(Some).map_err(message),
    }
}

async fn drain<T>(progress: impl Stream<Item = Result<T, Error>>) -> Result<()> {
    progress
        .try_for_each(|_| async { Ok(()) })
        .await
        .map_err(message)
}
