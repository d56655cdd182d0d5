//! Tags and pushes an image that a host has.

use std::time::Duration;

use anyhow::anyhow;
use bollard::Docker;
use bollard::query_parameters::{PushImageOptions, TagImageOptions};
use futures_util::TryStreamExt as _;
use hive_access::release::repository;
use hive_deploy::logins::{self, Logins};

/// A push responds only when it is complete.
const PUSH_TIMEOUT: Duration = Duration::from_secs(3600);

pub(crate) fn tag_options(image: &str) -> TagImageOptions {
    let name = repository(image);
    TagImageOptions {
        repo: Some(name.to_owned()),
        tag: image[name.len()..].strip_prefix(':').map(str::to_owned),
    }
}

/// Pushes `image` as `copy`, which has a tag.
pub(crate) async fn push(
    docker: &Docker,
    image: &str,
    copy: &str,
    logins: &Logins,
) -> anyhow::Result<()> {
    let told = |error| anyhow!(hive_deploy::error::told(&error));
    let (repository, tag) = copy.rsplit_once(':').unwrap_or_default();
    docker
        .tag_image(image, Some(tag_options(copy)))
        .await
        .map_err(told)?;
    let options = PushImageOptions {
        tag: Some(tag.to_owned()),
        ..PushImageOptions::default()
    };
    let docker = docker.clone().with_timeout(PUSH_TIMEOUT);
    let login = logins::for_image(logins, copy).cloned();
    let progress = docker.push_image(repository, Some(options), login);
    progress
        .try_for_each(|_| async { Ok(()) })
        .await
        .map_err(told)
}
