//! Images on the hosts before an update: pulled where a registry answers, else what is there counts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use bollard::Docker;
use bollard::auth::DockerCredentials;
use futures_util::future::join_all;
use hive_builder::progress::Progress;
use hive_deploy::desired::DesiredService;
use hive_deploy::images::{self, Pull, PullState, TagConflict, registry_of};
use hive_deploy::logins::Logins;
use hive_deploy::plan::Images;

use super::transfer::Transfer;
use crate::error::{CommandError, Result};
use crate::invocation::progress::Reporter;
use crate::output;
use crate::site::phase_context::Context;
use crate::workloads::deployment::connected::{Connected, told};

pub(super) type Engines = BTreeMap<String, Docker>;

const STEP: &str = "images";
/// Words of docker when a registry is not there at all.
const UNREACHABLE: [&str; 8] = [
    "dial tcp",
    "no such host",
    "connection refused",
    "network is unreachable",
    "i/o timeout",
    "Client.Timeout",
    "TLS handshake timeout",
    "EOF",
];
/// The error code of a registry's rate limit.
const RATE_LIMIT: &str = "toomanyrequests";

/// Pulls images to all hosts, and leaves the failures to the caller.
pub(crate) async fn attempt(
    context: &Context<'_>,
    connected: &Connected<'_>,
    images: BTreeSet<String>,
    credentials: &Logins,
) -> Result<Vec<Pull>> {
    let engines = connected.service_engines();
    let all = images.len() * engines.len();
    if all == 0 {
        return Ok(Vec::new());
    }
    let transfer = Transfer::new(context, connected, &images)?;
    let reporter = Reporter::new();
    let hosts = if engines.len() == 1 { "host" } else { "hosts" };
    reporter.begin(
        STEP,
        &format!("{} on {} {hosts}", images.len(), engines.len()),
    );
    let done = Mutex::new(BTreeSet::new());
    let report = |pull: &Pull| {
        let mut done = done.lock().unwrap_or_else(PoisonError::into_inner);
        if !matches!(pull.state, PullState::Running { .. }) {
            done.insert((pull.host.clone(), pull.image.clone()));
            reporter.advance(STEP, done.len() as u64, all as u64);
        }
    };
    let (first, others): (Engines, Engines) = (engines.into_iter())
        .partition(|(host, _)| transfer.as_ref().is_some_and(|it| it.is_source(host)));
    let mut pulls = on_hosts(&first, &images, credentials, &report).await;
    let transferred = match &transfer {
        Some(transfer) => transfer.send(&pulls, &others).await,
        None => Vec::new(),
    };
    pulls.extend(on_hosts(&others, &images, credentials, &report).await);
    if let Some(transfer) = &transfer {
        transfer.clean_up(transferred).await;
    }
    reporter.finish(STEP, &summary(&pulls));
    Ok(pulls)
}

/// Pulls from all registries at once.
async fn on_hosts(
    engines: &Engines,
    images: &BTreeSet<String>,
    credentials: &Logins,
    report: &(dyn Fn(&Pull) + Sync),
) -> Vec<Pull> {
    let mut registries: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for image in images {
        registries
            .entry(registry_of(image))
            .or_default()
            .insert(image.clone());
    }
    let pulls = registries
        .values()
        .map(|images| from_registry(engines, images, credentials, report));
    join_all(pulls).await.into_iter().flatten().collect()
}

/// Pulls images on one host.
pub(crate) async fn on_host(
    host: &str,
    docker: &Docker,
    images: &BTreeSet<String>,
    credentials: &BTreeMap<String, DockerCredentials>,
) -> Vec<Pull> {
    let engines = Engines::from([(host.to_owned(), docker.clone())]);
    on_hosts(&engines, images, credentials, &|_| ()).await
}

/// What is behind the references of services, after these pulls.
pub async fn survey(
    connected: &mut Connected<'_>,
    services: &[DesiredService],
    pulls: &[Pull],
) -> Result<Images> {
    let engines = connected.service_engines();
    let images =
        images::survey_with_conflicts(&mut connected.swarm, &engines, services, pulls).await;
    let (images, conflicts) = images.map_err(told)?;
    warn(&conflicts, &images);
    Ok(images)
}

/// Warns of tags that differ between hosts.
pub(crate) fn warn(conflicts: &[TagConflict], images: &Images) {
    for conflict in conflicts {
        output::warn(&format!(
            "{conflict}; pull or load the same image on every host"
        ));
    }
    for (service, host) in &images.held_back {
        output::warn(&format!(
            "{service} keeps its current image: {host}, which runs it, could not pull the newer one"
        ));
    }
}

/// Pulls one image first. If the registry is unreachable or limits a host's requests, that host does not request the others.
async fn from_registry(
    engines: &BTreeMap<String, Docker>,
    images: &BTreeSet<String>,
    credentials: &BTreeMap<String, DockerCredentials>,
    report: &(dyn Fn(&Pull) + Sync),
) -> Vec<Pull> {
    let mut others = images.clone();
    let first = others.pop_first().into_iter().collect();
    let mut pulls = images::pull(engines, &first, credentials, report).await;
    let stopped = pulls
        .iter()
        .filter(|pull| is_gone(pull) || is_limited(pull));
    let stopped = BTreeMap::from_iter(stopped.map(|pull| (&pull.host, cause(pull))));
    let mut there = engines.clone();
    there.retain(|host, _| !stopped.contains_key(host));
    let rest = images::pull(&there, &others, credentials, report);
    let looks = stopped.into_iter().flat_map(|(host, why)| {
        others.iter().map(move |image| async move {
            let why = why.to_owned();
            let state = match engines[host].inspect_image(image).await {
                Ok(_) => PullState::Kept { why },
                Err(_) => PullState::Failed { why },
            };
            let (host, image) = (host.clone(), image.clone());
            Pull {
                host,
                image,
                state,
                digest: None,
            }
        })
    });
    let looks: Vec<_> = looks.collect();
    let (rest, looks) = tokio::join!(rest, join_all(looks));
    looks.iter().for_each(report);
    pulls.extend(rest);
    pulls.extend(looks);
    pulls
}

/// Docker's message, if the pull failed.
fn cause(pull: &Pull) -> &str {
    match &pull.state {
        PullState::Kept { why } | PullState::Failed { why } => why,
        _ => "",
    }
}

fn is_gone(pull: &Pull) -> bool {
    UNREACHABLE.iter().any(|words| cause(pull).contains(words))
}

/// Whether the registry demanded another login.
pub(crate) fn is_unauthorized(pull: &Pull) -> bool {
    let messages = ["unauthorized", "denied", "no basic auth credentials"];
    messages.iter().any(|words| cause(pull).contains(words))
}

fn is_limited(pull: &Pull) -> bool {
    cause(pull).contains(RATE_LIMIT)
}

fn summary(pulls: &[Pull]) -> String {
    let images = |is: fn(&PullState) -> bool| {
        let images: BTreeSet<&String> = pulls
            .iter()
            .filter(|pull| is(&pull.state))
            .map(|pull| &pull.image)
            .collect();
        images.len()
    };
    let pulled = images(|state| *state == PullState::Pulled);
    let kept = images(|state| matches!(state, PullState::Kept { .. }));
    match (pulled, kept) {
        (_, 0) => String::new(),
        (0, kept) => format!("{kept} not pulled, using local images"),
        (pulled, kept) => format!("{pulled} pulled; {kept} not pulled, using local images"),
    }
}

/// An image that some hosts have is a warning: the swarm finds a place for its tasks, or says why not. So is a registry that
/// refuses: what the hosts have may be old.
pub(crate) fn judge(pulls: &[Pull]) -> Result<()> {
    let refused: BTreeMap<&str, &str> = pulls
        .iter()
        .filter(|pull| !is_gone(pull))
        .filter_map(|pull| match &pull.state {
            PullState::Kept { why } => Some((pull.image.as_str(), why.as_str())),
            _ => None,
        })
        .collect();
    for (image, why) in refused {
        output::warn(&format!(
            "image {image} was not pulled, so the one on the hosts is used: {why}"
        ));
    }
    let mut failed: BTreeMap<&str, Vec<&Pull>> = BTreeMap::new();
    for pull in pulls {
        if let PullState::Failed { .. } = pull.state {
            failed.entry(&pull.image).or_default().push(pull);
        }
    }
    let mut nowhere = Vec::new();
    for (image, failed) in failed {
        let hosts: Vec<&str> = failed.iter().map(|pull| pull.host.as_str()).collect();
        let why = cause(failed[0]);
        if pulls.iter().filter(|pull| pull.image == image).count() == hosts.len() {
            nowhere.push(format!("{image}: {why}"));
            if image.contains('@') && !is_limited(failed[0]) {
                nowhere.push(
                    "`docker load` does not restore digests: refer to a loaded image by its tag"
                        .into(),
                );
            }
        } else {
            let hosts = hosts.join(", ");
            output::warn(&format!(
                "image {image} is not on {hosts}, and can't be pulled there: {why}"
            ));
        }
    }
    if nowhere.is_empty() {
        return Ok(());
    }
    let error = anyhow::anyhow!(nowhere.join("\n"));
    let error = error
        .context("images are missing on every host and cannot be pulled; nothing was deployed");
    if pulls.iter().any(is_limited) {
        return Err(CommandError::from(error).hint(
            "the registry's rate limit is reached: wait, add a login to the variable hive_ext_repositories, \
             or set hive_registry_mirror",
        ));
    }
    Err(CommandError::from(error).hint(
        "check the image names and that the registry is reachable; credentials go in the \
         variable hive_ext_repositories. `hive images push SOURCE` copies an image to the site \
         registry and prints the reference to use. Without a registry, load the images: \
         `hive ssh -t HOST -- docker load < FILE`",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pull(host: &str, image: &str, failed: bool) -> Pull {
        let why = "dial tcp: lookup r: no such host".to_owned();
        Pull {
            host: host.into(),
            image: image.into(),
            digest: None,
            state: match failed {
                true => PullState::Failed { why },
                false => PullState::Kept { why },
            },
        }
    }

    #[test]
    fn an_image_that_no_host_has_stops_the_deployment_and_one_that_some_have_does_not() {
        let some = [pull("h1", "a", false), pull("h2", "a", true)];
        assert!(judge(&some).is_ok());
        assert!(is_gone(&some[1]));
        let none = [
            pull("h1", "b", true),
            pull("h2", "b", true),
            some[0].clone(),
        ];
        let told = judge(&none).unwrap_err().text();
        assert!(told.contains("cause: b: dial tcp"), "{told}");
        assert_eq!(summary(&some), "1 not pulled, using local images");
    }

    #[test]
    fn a_rate_limit_is_named_with_its_remedies() {
        let mut limited = pull("h1", "a@sha256:1", true);
        let why = "toomanyrequests: You have reached your pull rate limit".into();
        limited.state = PullState::Failed { why };
        let text = judge(&[limited]).unwrap_err().text();
        assert!(text.contains("rate limit is reached"), "{text}");
        assert!(!text.contains("docker load"), "{text}");
    }
}
