//! Copies of pinned images in the site registry, for images that their own registry does not deliver.
//!
//! A copy has one platform and therefore another digest. Its tag is `sha256-DIGEST` of the original, which is also the
//! name that `hive images push` and bundles give an image that is named by its digest.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, anyhow};
use bollard::Docker;
use hive_access::release::repository;
use hive_builder::lock::images::{ImageLock, short};
use hive_deploy::desired::DesiredService;
use hive_deploy::images::{self, HostImages, Pull, PullState};
use hive_deploy::logins::Logins;
use hive_deploy::split_image;
use hive_registry::Name;

use super::{Running, key};
use crate::error::{CommandError, Result};
use crate::output;
use crate::site::phase_context::Context;
use crate::site::{credentials, outside};
use crate::workloads::images::{
    blocking, imported, mirrored, push, registry, sources, tag_options,
};

/// What Docker says if a registry responds and lacks the image.
const ABSENT: [&str; 5] = [
    "manifest unknown",
    "name unknown",
    "repository does not exist",
    ": not found",
    "unknown: artifact ",
];

/// `NAME:TAG@DIGEST` of the original if `image` is a copy of a version of `name`, and otherwise `image`.
pub(super) fn original(image: &str, name: &str) -> String {
    let copy = split_image(image).0;
    let pinned = (copy.rsplit_once(":sha256-")).map(|(_, hex)| format!("{name}@sha256:{hex}"));
    let is_copy = |pinned: &String| {
        copy != name
            && Name::parse(pinned).is_ok_and(|it| copy.ends_with(&format!("/{}", it.short())))
    };
    pinned.filter(is_copy).unwrap_or_else(|| image.to_owned())
}

/// The copy to run instead of `image`, if there is one and a host lacks the original.
pub(super) fn replacement(image: &str, registry: &str, hosts: &HostImages) -> Option<String> {
    if !image.contains('@') || image.contains(":sha256-") || hosts.is_everywhere(image) {
        return None;
    }
    let copy = mirrored(image, registry).ok()?;
    Some(format!("{copy}@{}", hosts.digest(&copy)?))
}

/// Returns the names of the imported images in the site registry. A bundle has one image for each tag, and further ones by
/// digest for the services that are pinned to another; those services are pointed at theirs.
pub(super) fn use_imported(
    context: &Context<'_>,
    (lock, registry): (&ImageLock, &str),
    running: &Running,
    services: &mut [DesiredService],
) -> Result<BTreeSet<String>> {
    let (bundle, mut names) = (imported(context)?, BTreeMap::new());
    for reference in bundle.references() {
        let copy = mirrored(reference, registry)?;
        if let (name, Some(digest)) = split_image(reference) {
            let by_tag = mirrored(&name, registry)?;
            for service in services.iter_mut().filter(|it| it.image() == by_tag) {
                match lock.inherited(&key(&service.name, &name), context.stage.name.name()) {
                    Some(entry) if entry.pin().digest == digest => service.set_image(copy.clone()),
                    Some(_) => {}
                    None => output::warn(&format!(
                        "the bundle has several images for {name}, and hive.lock does not say which one {} runs; use the hive.lock with which the bundle was created",
                        service.name
                    )),
                }
            }
        }
        names.insert(copy, reference);
    }
    // Which of those images has the tag differs between bundles, and is no reason for a restart.
    for service in services {
        if let Some((reference, image)) = names.get(service.image()).zip(running.get(&service.name))
            && let (name, Some(digest)) = split_image(image)
            && name != service.image()
            && repository(&name) == repository(service.image())
            && [&name, service.image()]
                .iter()
                .any(|it| it.contains(":sha256-"))
            && bundle.image(reference)?.digest() == digest
        {
            service.set_image(image.clone());
        }
    }
    Ok(names.into_keys().collect())
}

/// The hosts of `hive test --restore` have no route out, so this machine copies the images of other registries to the
/// site's. A tag is then set on the hosts, and [`rescue`] substitutes the copy of a pinned image.
pub(crate) async fn supply(
    context: &Context<'_>,
    engines: &BTreeMap<String, Docker>,
    logins: &Logins,
    images: &BTreeSet<String>,
) -> Result<()> {
    if !hive_runner::copy::is_restored(&context.folder.root) {
        return Ok(());
    }
    let address = registry::address(context)?;
    let prefix = format!("{address}/");
    for image in images.iter().filter(|it| !it.starts_with(&prefix)) {
        let copy = mirrored(image, &address)?;
        let transfer = || {
            let (pulled, _) = sources::cached(context, image)?;
            let name = copy.strip_prefix(&prefix).unwrap_or(&copy);
            registry::push(&registry::connect(context)?, &pulled.image, name)
        };
        let doing = format!("fetching {image} for the copy, which has no route out");
        blocking(transfer).map_err(|error| error.about(&doing))?;
        if !image.contains('@') {
            provide(engines, image, &copy, logins).await?;
            for docker in engines.values() {
                docker.tag_image(&copy, Some(tag_options(image))).await?;
            }
        }
    }
    Ok(())
}

/// Provides a copy of each pinned image that a host could not pull. Returns the copies by original.
///
/// # Errors
/// An image is gone for good: its registry, the hosts and the site registry all lack it. Other failed pulls are left to
/// the caller.
pub(crate) async fn rescue(
    context: &Context<'_>,
    engines: &BTreeMap<String, Docker>,
    lock: &ImageLock,
    pulled: &[Pull],
) -> Result<BTreeMap<String, String>> {
    let is_supplied = hive_runner::copy::is_restored(&context.folder.root);
    let failed = pulled.iter().filter_map(|pull| match &pull.state {
        PullState::Failed { why } => Some((&pull.image, why)),
        _ => None,
    });
    let mut copies = BTreeMap::new();
    for (image, why) in BTreeMap::from_iter(failed) {
        let (name, Some(digest)) = split_image(image) else {
            continue;
        };
        let entries = lock.entries().iter();
        let entries = entries.filter(|it| it.key().reference == name && it.pin().digest == digest);
        let services = BTreeSet::from_iter(entries.map(|entry| entry.key().service));
        if services.is_empty() {
            continue;
        }
        let services = Vec::from_iter(services).join(" ");
        let address = registry::address(context)?;
        let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
        let logins = credentials::of(context, &evaluation, &address)?;
        let copy = mirrored(image, &address)?;
        let is_absent = is_supplied || ABSENT.iter().any(|text| why.contains(text));
        let problem = match is_absent {
            true => "is no longer in its registry".to_owned(),
            false => format!("cannot be pulled ({why})"),
        };
        let problem = format!("image {name}@{} {problem}", short(&digest));
        if let Err(error) = provide(engines, image, &copy, &logins).await {
            if !is_absent {
                continue;
            }
            let error = error.context(format!("{problem}, and hive.lock pins it for {services}"));
            return Err(CommandError::from(error)
                .hint(format!("take the tag's current image with `hive lock --update {services}`"))
                .hint(format!("or, with a `docker save` archive of the image, run `hive images push FILE {copy}`")));
        }
        if !is_supplied {
            output::warn(&format!("{problem}; the site registry has a copy"));
        }
        copies.insert(image.clone(), copy);
    }
    Ok(copies)
}

/// Pulls `copy` to the hosts. If the site registry lacks it, a host that has `image` pushes it first.
async fn provide(
    engines: &BTreeMap<String, Docker>,
    image: &str,
    copy: &str,
    logins: &Logins,
) -> anyhow::Result<()> {
    let pull = async || {
        let pulled = images::pull(engines, &[copy.to_owned()].into(), logins, &|_| ()).await;
        pulled.iter().any(|pull| pull.state == PullState::Pulled)
    };
    if pull().await {
        return Ok(());
    }
    for (host, docker) in engines {
        if docker.inspect_image(image).await.is_ok() {
            let pushed = push(docker, image, copy, logins).await;
            pushed.with_context(|| format!("copying it from {host} to the site registry"))?;
            anyhow::ensure!(pull().await, "no host could pull its copy {copy}");
            return Ok(());
        }
    }
    Err(anyhow!("neither a host nor the site registry has it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_stands_for_its_original() {
        let digest = format!("sha256:{}", "a".repeat(64));
        for name in ["postgres:17", "r.test:444/a/b:1", "site:5000/db:latest"] {
            let pinned = format!("{name}@{digest}");
            let copy = mirrored(&pinned, "site:5000").unwrap();
            let running = format!("{copy}@sha256:{}", "b".repeat(64));
            assert_eq!(original(&running, name), pinned);
            assert_eq!(original(&pinned, name), pinned);
            // A definition may name the copy itself.
            for other in ["other:1", &copy] {
                assert_eq!(original(&running, other), running);
            }
        }
    }
}
