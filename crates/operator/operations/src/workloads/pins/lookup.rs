//! Finds the image that a tag points to now, from this machine or through a host.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use anyhow::{Context as _, anyhow};
use hive_builder::lock::images::{ImageLock, Pin};
use hive_deploy::images::registry_of;
use hive_deploy::logins;
use hive_inventory::architecture::Architecture;
use serde::Deserialize;

use super::{describe, host_images};
use crate::error::Result;
use crate::site::phase_context::Context;
use crate::site::{credentials, outside};
use crate::swarm::cluster::{Cluster, session};
use crate::workloads::deployment::connected::Connected;
use crate::workloads::deployment::pulls;
use crate::workloads::images::{registry, sources};

/// For each tag, its image or why it was not found.
pub(crate) type Found = BTreeMap<String, std::result::Result<Pin, String>>;

#[derive(Deserialize)]
struct Configuration {
    created: Option<String>,
    config: Option<Settings>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Settings {
    labels: Option<HashMap<String, String>>,
}

/// The image that a tag points to. If the lock has the same image for the site's architectures, that pin is the result.
fn inspect(context: &Context<'_>, lock: &ImageLock, tag: &str) -> Result<Pin> {
    if registry_of(tag) == registry::address(context)? {
        return Err(anyhow!("the site registry is reachable only through the hosts").into());
    }
    let entries = lock.entries().iter().filter(|it| it.key().reference == tag);
    let known = BTreeMap::from_iter(entries.map(|it| (it.pin().digest, it.pin())));
    let own = context.stage.image.architecture;
    let stages = || context.folder.site.stages.values();
    let is_used = |it: &Architecture| stages().any(|stage| stage.image.architecture == *it);
    sources::request(context, tag, |registry, name| {
        let digest = registry.resolve(name)?;
        if let Some(pin) = known.get(&digest) {
            return Ok(pin.clone());
        }
        let inspect =
            |architecture, digest| registry.inspect(architecture, &name.with_digest(digest)?);
        let new = inspect(own, &digest)?;
        let manifest = |architecture, digest| Some(inspect(architecture, digest).ok()?.manifest);
        let same = known.iter().find(|(old, _)| {
            let mut others = Architecture::ALL
                .into_iter()
                .filter(|it| *it != own && is_used(it));
            manifest(own, old).as_ref() == Some(&new.manifest)
                && others.all(|it| manifest(it, old) == manifest(it, &digest))
        });
        match same {
            Some((_, pin)) => Ok(pin.clone()),
            None => pin_of(&digest, &new.config),
        }
    })
}

/// An image with this digest and configuration.
pub(crate) fn pin_of(digest: &str, configuration: &[u8]) -> anyhow::Result<Pin> {
    let parsed: Configuration =
        serde_json::from_slice(configuration).context("parsing the image configuration")?;
    let labels = parsed.config.and_then(|config| config.labels);
    Ok(describe::pin_at(digest, labels, parsed.created.as_deref()))
}

/// Queries the registries from this machine.
pub(crate) fn from_here(context: &Context<'_>, lock: &ImageLock, tags: &BTreeSet<String>) -> Found {
    let mut unreachable = BTreeMap::<String, String>::new();
    let mut find = |tag: &String| {
        if let Some(cause) = unreachable.get(&registry_of(tag)) {
            return Err(cause.clone());
        }
        inspect(context, lock, tag).map_err(|error| {
            if sources::is_unreachable(&error) {
                unreachable.insert(registry_of(tag), error.last_cause());
            }
            error.last_cause()
        })
    };
    tags.iter().map(|tag| (tag.clone(), find(tag))).collect()
}

/// Lets the stage's hosts query the registries. Only with `pulls` does one download the image, which also gives its
/// version and date. No tag on a host moves.
pub(crate) fn through_hosts(
    context: &Context<'_>,
    tags: &BTreeSet<String>,
    pulls: bool,
) -> Result<Found> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let all = &credentials::for_services(context, &evaluation, &registry::address(context)?)?;
    let _tunnels = crate::site::proxy::forward(context)?;
    let work = async {
        let cluster = Cluster::connect(&context.private, context.stage).await?;
        let mut connected = Connected::to_all(&cluster, "it is not asked for images").await;
        let mut digests = BTreeMap::new();
        for tag in tags {
            let mut found = Err("no host is reachable".to_owned());
            for (host, docker) in &connected.service_engines() {
                let login = logins::for_image(all, tag).cloned();
                found = match docker.inspect_registry_image(tag, login).await {
                    Ok(image) => image.descriptor.digest.ok_or("no digest".to_owned()),
                    Err(error) => Err(format!("on {host}: {}", hive_deploy::error::told(&error))),
                };
                if let Ok(digest) = &found {
                    let image = BTreeSet::from_iter(pulls.then(|| format!("{tag}@{digest}")));
                    pulls::on_host(host, docker, &image, all).await;
                    break;
                }
            }
            digests.insert(tag.clone(), found);
        }
        let hosts = host_images(&mut connected).await?;
        let found = digests.into_iter().map(|(tag, digest)| {
            let pin = digest.map(|digest| describe::of_hosts(&hosts, &format!("{tag}@{digest}")));
            (tag, pin)
        });
        Ok(found.collect())
    };
    session::run_part(work, || "interrupted; hive.lock was not changed".into())
}
