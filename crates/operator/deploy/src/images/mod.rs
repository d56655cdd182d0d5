//! Images on the hosts: pulls before an update, and what is behind a reference now.

mod host_images;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bollard::Docker;
use bollard::auth::DockerCredentials;
use bollard::query_parameters::{
    CreateImageOptions, ListContainersOptions, ListImagesOptions, ListTasksOptions,
};
use futures_util::StreamExt;
use futures_util::future::join_all;
use serde::Serialize;

use crate::desired::DesiredService;
use crate::error::{Error, told};
use crate::managers::{Managers, Swarm};
use crate::plan::{Images, Outdated};
use crate::shape::split_image;

pub use host_images::{HostImages, Metadata};

/// Labels that the swarm gives its containers.
const SERVICE_LABEL: &str = "com.docker.swarm.service.name";
const TASK_LABEL: &str = "com.docker.swarm.task.id";

/// The registry of a reference: `docker.io` when it names none.
pub fn registry_of(reference: &str) -> String {
    hive_inventory::image_name::split_registry(reference)
        .0
        .into()
}

/// Whether credentials reach docker whole. The header that carries them is written in an alphabet
/// that docker does not read: with certain passwords (a `?`, `>` or `~` at every third place, most
/// letters beyond ASCII) docker would go on as if there were none.
pub fn can_be_carried(credentials: &DockerCredentials) -> bool {
    let text = serde_json::to_vec(credentials).unwrap_or_default();
    !STANDARD.encode(text).contains(['+', '/'])
}

/// A pull while it goes on, and how it ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Pull {
    /// On which host.
    pub host: String,
    /// The reference.
    pub image: String,
    /// How far it is.
    pub state: PullState,
    /// The digest that the registry has just given for the reference.
    #[serde(skip)]
    pub digest: Option<String>,
}

/// How far a pull is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum PullState {
    /// Bytes of the layers seen until now.
    Running {
        /// Here.
        done: u64,
        /// All.
        total: u64,
    },
    /// Up to date.
    Pulled,
    /// It could not be pulled, but the host has it: as on a site without registry.
    Kept {
        /// Docker's words.
        why: String,
    },
    /// It could not be pulled, and the host does not have it.
    Failed {
        /// Docker's words.
        why: String,
    },
}

/// Pulls images to all hosts, the hosts at once and on each one image after the other. One that can't
/// be had is not an error here: the result says so, host by host.
pub async fn pull(
    hosts: &BTreeMap<String, Docker>,
    images: &BTreeSet<String>,
    credentials: &BTreeMap<String, DockerCredentials>,
    report: &(dyn Fn(&Pull) + Sync),
) -> Vec<Pull> {
    let hosts = hosts.iter().map(|(host, docker)| async move {
        let mut pulls = Vec::new();
        for image in images {
            let credentials = crate::logins::for_image(credentials, image).cloned();
            let pull = pull_one(host, docker, image, credentials, report).await;
            report(&pull);
            pulls.push(pull);
        }
        pulls
    });
    join_all(hosts).await.into_iter().flatten().collect()
}

async fn pull_one(
    host: &str,
    docker: &Docker,
    image: &str,
    credentials: Option<DockerCredentials>,
    report: &(dyn Fn(&Pull) + Sync),
) -> Pull {
    let at = |state| Pull {
        host: host.to_owned(),
        image: image.to_owned(),
        state,
        digest: None,
    };
    // Without tag docker would pull all of them.
    let reference = match split_image(image) {
        (name, Some(digest)) => {
            let bare = name
                .rsplit_once(':')
                .map_or(name.as_str(), |(bare, _)| bare);
            format!("{bare}@{digest}")
        }
        (name, None) => name,
    };
    let options = CreateImageOptions {
        from_image: Some(reference),
        ..Default::default()
    };
    let mut layers: HashMap<String, (u64, u64)> = HashMap::new();
    let mut digest = None;
    let mut stream = docker.create_image(Some(options), None, credentials);
    while let Some(told_now) = stream.next().await {
        match told_now {
            Ok(info) => {
                let status = info.status.as_deref().unwrap_or_default();
                digest = digest.or(status.strip_prefix("Digest: ").map(str::to_owned));
                if let (Some(layer), Some(progress)) = (info.id, info.progress_detail)
                    && let (Some(done), Some(total)) = (progress.current, progress.total)
                {
                    let number = |n: i64| u64::try_from(n).unwrap_or_default();
                    layers.insert(layer, (number(done), number(total)));
                    let done = layers.values().map(|(done, _)| done).sum();
                    let total = layers.values().map(|(_, total)| total).sum();
                    report(&at(PullState::Running { done, total }));
                }
            }
            Err(error) => {
                let why = told(&error);
                let there = docker.inspect_image(image).await.is_ok();
                return at(match there {
                    true => PullState::Kept { why },
                    false => PullState::Failed { why },
                });
            }
        }
    }
    Pull {
        digest,
        ..at(PullState::Pulled)
    }
}

/// What a host has and runs, from two requests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Stock {
    /// Ids by name with tag.
    ids: BTreeMap<String, String>,
    /// Digests by name with tag.
    digests: BTreeMap<String, String>,
    /// All digests of the image, by name with tag.
    equivalent: BTreeMap<String, BTreeSet<String>>,
    /// Containers of services.
    running: Vec<Running>,
    /// Images by `REPOSITORY@DIGEST`.
    by_digest: BTreeMap<String, Metadata>,
}

/// A container that runs.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Running {
    service: String,
    /// The image's id.
    image: String,
    /// Its task is of the service's present definition, and meant to run.
    stays: bool,
}

/// Looks on all hosts for what references stand for and what runs; two requests to each host, and one to the swarm. What was
/// pulled just now counts more than what other hosts have.
pub async fn survey<M: Managers>(
    swarm: &mut Swarm<M>,
    hosts: &BTreeMap<String, Docker>,
    services: &[DesiredService],
    pulls: &[Pull],
) -> Result<Images, Error> {
    Ok(survey_with_conflicts(swarm, hosts, services, pulls)
        .await?
        .0)
}

/// A tag that names different images on different hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagConflict {
    /// The image name with its tag.
    pub tag: String,
    /// Host names by image ID.
    pub hosts: BTreeMap<String, Vec<String>>,
}

impl std::fmt::Display for TagConflict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let groups = self.hosts.iter().map(|(id, hosts)| {
            format!(
                "{:.12} on {}",
                id.trim_start_matches("sha256:"),
                hosts.join(", ")
            )
        });
        write!(
            f,
            "image {} differs between hosts ({})",
            self.tag,
            groups.collect::<Vec<_>>().join("; ")
        )
    }
}

fn conflicts(stocks: &BTreeMap<String, Stock>, services: &[DesiredService]) -> Vec<TagConflict> {
    let references: BTreeSet<_> = services
        .iter()
        .map(|service| split_image(service.image()))
        .collect();
    references
        .into_iter()
        .filter(|(_, digest)| digest.is_none())
        .filter_map(|(tag, _)| {
            let mut hosts: BTreeMap<String, Vec<String>> = BTreeMap::new();
            for (host, stock) in stocks {
                if let Some(id) = stock.ids.get(&tag) {
                    hosts.entry(id.clone()).or_default().push(host.clone());
                }
            }
            (hosts.len() > 1).then_some(TagConflict { tag, hosts })
        })
        .collect()
}

/// Like [`survey`], and also returns the tags whose image differs between hosts.
pub async fn survey_with_conflicts<M: Managers>(
    swarm: &mut Swarm<M>,
    hosts: &BTreeMap<String, Docker>,
    services: &[DesiredService],
    pulls: &[Pull],
) -> Result<(Images, Vec<TagConflict>), Error> {
    let stocks = HostImages::read(swarm, hosts).await?;
    Ok((stocks.resolve(services, pulls), stocks.conflicts(services)))
}

/// The tasks of services' present definitions that are meant to run. Docker is about to replace or to end all others; told to
/// start a service anew for them, it would forget what a rollback goes back to.
async fn current<M: Managers>(swarm: &mut Swarm<M>) -> Result<BTreeSet<String>, Error> {
    let tasks = swarm.ask("listing tasks", |docker| async move {
        let filters = [("desired-state", "running"), ("_up-to-date", "true")];
        let filters = filters.map(|(name, value)| (name.to_owned(), vec![value.to_owned()]));
        let filters = Some(HashMap::from(filters));
        docker.list_tasks(Some(ListTasksOptions { filters })).await
    });
    Ok(tasks
        .await?
        .into_iter()
        .filter_map(|task| task.id)
        .collect())
}

async fn stock(host: &str, docker: &Docker, current: &BTreeSet<String>) -> Result<Stock, Error> {
    let filters = HashMap::from([("label".to_owned(), vec![SERVICE_LABEL.to_owned()])]);
    let containers = ListContainersOptions {
        filters: Some(filters),
        ..Default::default()
    };
    let (images, containers) = tokio::join!(
        docker.list_images(None::<ListImagesOptions>),
        docker.list_containers(Some(containers)),
    );
    let mut stock = Stock::default();
    for image in images.map_err(Error::doing(format!("listing images of {host}")))? {
        let metadata = Metadata {
            labels: image.labels.clone(),
            created: image.created,
        };
        let digests = image
            .repo_digests
            .iter()
            .filter_map(|it| host_images::key(it));
        (stock.by_digest).extend(digests.map(|key| (key, metadata.clone())));
        for tag in &image.repo_tags {
            let (name, _) = split_image(tag);
            stock.ids.insert(name.clone(), image.id.clone());
            let repository = name
                .rsplit_once(':')
                .map_or(name.as_str(), |(bare, _)| bare);
            let digests = image.repo_digests.iter().filter_map(|digest| {
                let (of, digest) = digest.split_once('@')?;
                let (of, _) = split_image(of);
                (of.rsplit_once(':')?.0 == repository).then(|| digest.to_owned())
            });
            let digests = BTreeSet::from_iter(digests);
            (stock.digests).extend(digests.first().map(|digest| (name.clone(), digest.clone())));
            stock.equivalent.insert(name, digests);
        }
    }
    let containers = containers.map_err(Error::doing(format!("listing containers of {host}")))?;
    for container in containers {
        let mut labels = container.labels.unwrap_or_default();
        if let (Some(service), Some(image)) = (labels.remove(SERVICE_LABEL), container.image_id) {
            let task = labels.remove(TASK_LABEL);
            let stays = task.is_some_and(|task| current.contains(&task));
            stock.running.push(Running {
                service,
                image,
                stays,
            });
        }
    }
    Ok(stock)
}

/// A reference has a digest when all hosts that know one agree: of those that just pulled it, else of all.
fn judge(stocks: &BTreeMap<String, Stock>, services: &[DesiredService], pulls: &[Pull]) -> Images {
    let mut images = Images::default();
    let references: BTreeMap<&String, &str> = services
        .iter()
        .map(|service| (&service.name, service.image()))
        .collect();
    for service in services {
        let reference = service.image();
        let (name, pinned) = split_image(reference);
        if pinned.is_some() {
            continue;
        }
        let pulls = || pulls.iter().filter(|pull| pull.image == reference);
        let pulled = pulls().filter(|pull| pull.state == PullState::Pulled);
        let pulled: BTreeSet<&String> = pulled.map(|pull| &pull.host).collect();
        let counts = |host: &String| pulled.is_empty() || pulled.contains(host);
        let counting = || stocks.iter().filter(|(host, _)| counts(host));
        // An image may have several digests, and only a pull tells which one the tag has.
        let just_pulled = |host: &String| pulls().find(|pull| pull.host == *host)?.digest.as_ref();
        let digests =
            counting().filter_map(|(host, stock)| just_pulled(host).or(stock.digests.get(&name)));
        let digests: BTreeSet<&String> = digests.collect();
        if digests.len() > 1 {
            // On some hosts the reference is behind, and nobody can tell on which.
            continue;
        }
        let digest = digests.first().copied();
        let equivalent = counting().filter_map(|(_, stock)| stock.equivalent.get(&name));
        let equivalent = BTreeSet::from_iter(equivalent.flatten().cloned());
        // `docker load` keeps an image's ID but not its digest.
        let with_digest = counting().find(|(_, stock)| stock.digests.contains_key(&name));
        let id = with_digest.and_then(|(_, stock)| stock.ids.get(&name));
        let is_loaded = |stock: &Stock| {
            !stock.digests.contains_key(&name) && (id.is_none() || stock.ids.get(&name) == id)
        };
        let lacks_it = |host: &&String| {
            stocks.get(*host).is_some_and(|stock| {
                let runs = stock
                    .running
                    .iter()
                    .any(|it| references.get(&it.service) == Some(&reference));
                let own = stock.digests.get(&name);
                let has_it = own == digest || own.is_some_and(|it| equivalent.contains(it));
                runs && !has_it && !is_loaded(stock)
            })
        };
        let kept = pulls().filter(|pull| matches!(pull.state, PullState::Kept { .. }));
        let by_tag = kept
            .clone()
            .any(|pull| stocks.get(&pull.host).is_some_and(is_loaded));
        let mut kept = kept.map(|pull| &pull.host).filter(|_| !pulled.is_empty());
        if let Some(host) = kept.find(lacks_it) {
            // Its tasks would end there, and the next ones find no image.
            images.held_back.insert(service.name.clone(), host.clone());
            continue;
        }
        if by_tag {
            images.digests.insert(reference.to_owned(), String::new());
        } else if let Some(digest) = digest {
            images.digests.insert(reference.to_owned(), digest.clone());
            images.equivalent.insert(reference.to_owned(), equivalent);
        }
        for (host, stock) in counting() {
            let Some(fresh) = stock.ids.get(&name) else {
                continue;
            };
            let mut running = stock.running.iter();
            let older =
                running.find(|it| it.stays && it.service == service.name && it.image != *fresh);
            if let Some(older) = older {
                let outdated = Outdated {
                    host: host.clone(),
                    running: older.image.clone(),
                    fresh: fresh.clone(),
                };
                images.outdated.insert(service.name.clone(), outdated);
                break;
            }
        }
    }
    images
}

#[cfg(test)]
mod tests {
    use super::*;
    use bollard::models::{ServiceSpec, TaskSpec, TaskSpecContainerSpec};

    fn service(name: &str, image: &str) -> DesiredService {
        let container = TaskSpecContainerSpec {
            image: Some(image.into()),
            ..Default::default()
        };
        let task = TaskSpec {
            container_spec: Some(container),
            ..Default::default()
        };
        DesiredService {
            name: name.into(),
            spec: ServiceSpec {
                task_template: Some(task),
                ..Default::default()
            },
            keep_replicas: false,
        }
    }

    #[test]
    fn an_older_container_is_told_and_digests_count_when_hosts_agree_or_just_pulled() {
        let pairs = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
            let pairs = pairs.iter();
            pairs
                .map(|(a, b)| ((*a).to_owned(), (*b).to_owned()))
                .collect()
        };
        let running = |service: &str, image: &str| Running {
            service: service.into(),
            image: image.into(),
            stays: true,
        };
        let h1 = Stock {
            ids: pairs(&[("a:latest", "id1"), ("b:1", "id2")]),
            digests: pairs(&[("a:latest", "sha256:aa"), ("b:1", "sha256:b1")]),
            running: vec![running("a", "id1")],
            ..Stock::default()
        };
        let h2 = Stock {
            ids: pairs(&[("a:latest", "id1"), ("b:1", "id3")]),
            digests: pairs(&[("b:1", "sha256:b2")]),
            running: vec![running("b", "id2")],
            ..Stock::default()
        };
        let mut stocks = BTreeMap::from([("h1".to_owned(), h1), ("h2".to_owned(), h2)]);
        let services = [service("a", "a"), service("b", "b:1")];
        let images = judge(&stocks, &services, &[]);
        assert_eq!(images.digests, pairs(&[("a", "sha256:aa")]));
        assert!(images.outdated.is_empty(), "one of the hosts is behind");
        let pull = |host: &str, state| Pull {
            host: host.into(),
            image: "b:1".into(),
            state,
            digest: None,
        };
        let images = judge(&stocks, &services, &[pull("h2", PullState::Pulled)]);
        assert_eq!(images.digests["b:1"], "sha256:b2");
        let outdated = images.outdated.iter();
        let outdated: Vec<_> = outdated
            .map(|(name, o)| (name.as_str(), o.host.as_str()))
            .collect();
        assert_eq!(outdated, [("b", "h2")]);
        // Where it runs it can't be had.
        let why = "no such host".to_owned();
        let pulls = [
            pull("h1", PullState::Pulled),
            pull("h2", PullState::Kept { why }),
        ];
        let images = judge(&stocks, &services, &pulls);
        assert_eq!(images.held_back["b"], "h2");
        assert!(!images.digests.contains_key("b:1") && images.outdated.is_empty());
        // Docker is about to replace it.
        stocks.get_mut("h2").unwrap().running[0].stays = false;
        let images = judge(&stocks, &services, &[pull("h2", PullState::Pulled)]);
        assert!(images.digests.contains_key("b:1") && images.outdated.is_empty());
    }

    #[test]
    fn registries_are_told_from_folders_of_the_hub() {
        for (reference, registry) in [
            ("nginx", "docker.io"),
            ("library/nginx:1", "docker.io"),
            (
                "h3.example.com:5000/image_web:latest",
                "h3.example.com:5000",
            ),
            ("localhost/web", "localhost"),
        ] {
            assert_eq!(registry_of(reference), registry, "{reference}");
        }
    }

    #[test]
    fn credentials_that_would_be_lost_on_the_way_are_told() {
        let with = |password: &str| DockerCredentials {
            username: Some("hive".into()),
            password: Some(password.into()),
            ..Default::default()
        };
        assert!(can_be_carried(&with("Abc123!x")));
        assert!(!can_be_carried(&with("~~~~~~")));
    }

    fn stock_of(id: &str, digest: Option<&str>) -> Stock {
        Stock {
            ids: [("web:1".into(), id.into())].into(),
            digests: digest
                .map(|digest| ("web:1".into(), digest.into()))
                .into_iter()
                .collect(),
            running: vec![Running {
                service: "web".into(),
                image: id.into(),
                stays: true,
            }],
            ..Stock::default()
        }
    }

    #[test]
    fn a_loaded_image_is_recognized_by_its_id() {
        let pulls = [
            ("h1", PullState::Pulled),
            (
                "h2",
                PullState::Kept {
                    why: "offline".into(),
                },
            ),
        ]
        .map(|(host, state)| Pull {
            host: host.into(),
            image: "web:1".into(),
            state,
            digest: None,
        });
        let with_loaded = |id| {
            let stocks = [
                ("h1".into(), stock_of("new", Some("sha256:aa"))),
                ("h2".into(), stock_of(id, None)),
            ];
            judge(&stocks.into(), &[service("web", "web:1")], &pulls)
        };
        assert_eq!(with_loaded("new").digests["web:1"], "");
        assert!(with_loaded("new").held_back.is_empty());
        assert_eq!(with_loaded("old").held_back["web"], "h2");
    }

    #[test]
    fn hosts_with_different_images_under_one_tag_are_named() {
        let mut stocks: BTreeMap<_, _> = [("h1", "aa"), ("h2", "bb"), ("h3", "aa")]
            .map(|(host, id)| (host.to_owned(), stock_of(id, None)))
            .into();
        let services = [service("a", "web:1"), service("b", "web:1")];
        let [conflict] = conflicts(&stocks, &services).try_into().unwrap();
        assert_eq!(
            conflict.to_string(),
            "image web:1 differs between hosts (aa on h1, h3; bb on h2)"
        );
        stocks.remove("h2");
        assert_eq!(conflicts(&stocks, &services), []);
    }
}
