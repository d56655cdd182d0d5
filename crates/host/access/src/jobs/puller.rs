//! Pulls an image to every node through Swarm, for a deployer, who can reach neither their engines nor a registry login.
//!
//! A *puller* is a service with a task for each node, whose program does not exist, so nothing of the image runs. Swarm's
//! `global-job` mode is unsuitable: it repeats a failed task whatever the restart condition. If the service has a login, an
//! administrator's deployment leaves an idle puller with it, since Swarm keeps a login through updates and never reveals it.

use std::collections::BTreeSet;
use std::task::Poll;
use std::time::{Duration, Instant};

use hive_inventory::jobs::RUNNER_LABEL;
use serde_json::{Value, json};

use super::objects::{Swarm, Task};
use super::runner::{LOGIN_LABEL, Login, post};
use super::{Outcome, template};
use crate::local_data;
use hive_docker::Service;
use hive_docker::filter;
use hive_docker::{Engine, Error, Result};

/// Its value is the name of the service.
const LABEL: &str = "hive.puller";
/// The longest name that Docker accepts for a service.
const MAX_NAME: usize = 63;
/// After this, a node that is still pulling counts as lacking the image.
const TIMEOUT: Duration = Duration::from_secs(1800);
/// How long Swarm may take to create the tasks.
const SCHEDULING: Duration = Duration::from_secs(20);

fn all(engine: &Engine) -> Result<Vec<Service>> {
    engine.call(&format!("GET /services?{}", filter("label", LABEL)), "")
}

fn find(engine: &Engine, service: &str) -> Result<Option<Service>> {
    Ok((all(engine)?.into_iter()).find(|it| it.spec["Labels"][LABEL] == service))
}

fn remove(engine: &Engine, puller: &Service) -> Result<()> {
    (engine.call::<Value>(&format!("DELETE /services/{}", puller.id), "")).map(drop)
}

/// Creates or updates the puller of `service`. Without a `run`, it has no task.
fn write(
    engine: &Engine,
    service: &str,
    image: &str,
    run: Option<&str>,
    login: Option<(&Login, &Value)>,
) -> Result<()> {
    let found = find(engine, service)?;
    let stored = found.as_ref().map(|it| &it.spec["Labels"][LOGIN_LABEL]);
    let digest = login
        .map(|(_, digest)| digest)
        .or(stored)
        .and_then(Value::as_str);
    let base = json!({"TaskTemplate": {"ContainerSpec": {"Image": image, "Command": ["/hive-pull-only"]}, "Placement": {"MaxReplicas": 1}}});
    let task = template::of_run(&base, &[], run.unwrap_or_default(), None);
    let replicas = match run {
        Some(_) => Swarm::read(engine)?.available(),
        None => 0,
    };
    let name = format!("hive-pull-{service}");
    let spec = json!({
        "Name": name[..name.len().min(MAX_NAME)].trim_end_matches(['-', '_']),
        "Labels": {LABEL: service, RUNNER_LABEL: "{}", LOGIN_LABEL: digest.unwrap_or_default()},
        "TaskTemplate": task,
        "Mode": {"Replicated": {"Replicas": replicas}},
        "EndpointSpec": {"Mode": "dnsrr"},
    });
    let path = found.map_or("create".into(), |it| {
        format!("{}/update?version={}", it.id, it.version.index)
    });
    post(engine, &path, &spec, login.map(|(login, _)| login))
}

/// Stores the login of a service that a deployer may release.
pub fn prepare(engine: &Engine, spec: &Value, login: &Login) -> Result<()> {
    let (service, digest) = (
        spec["Name"].as_str().unwrap_or_default(),
        &spec["Labels"][LOGIN_LABEL],
    );
    if find(engine, service)?.is_some_and(|it| it.spec["Labels"][LOGIN_LABEL] == *digest) {
        return Ok(());
    }
    let image = spec["TaskTemplate"]["ContainerSpec"]["Image"].as_str();
    write(
        engine,
        service,
        image.unwrap_or_default(),
        None,
        Some((login, digest)),
    )
}

/// Removes the pullers, and thus the logins, of services that are gone or not in `releasable`.
pub fn prune(engine: &Engine, releasable: &BTreeSet<String>) -> Result<()> {
    for puller in all(engine)? {
        let service = puller.spec["Labels"][LABEL].as_str().unwrap_or_default();
        if !releasable.contains(service) || Service::find(engine, service)?.is_none() {
            remove(engine, &puller)?;
        }
    }
    Ok(())
}

/// A pull that has started. Dropping it stops the pull.
pub(crate) struct Pull<'a> {
    engine: &'a Engine,
    service: &'a str,
    image: &'a str,
    puller: Service,
    run: String,
    start: Instant,
    /// Whether the service's own tasks would have no better login.
    is_conclusive: bool,
}

impl<'a> Pull<'a> {
    pub fn start(engine: &'a Engine, service: &'a str, image: &'a str) -> Result<Self> {
        let (own, run) = (
            Service::named(engine, service)?,
            jiff::Timestamp::now().to_string(),
        );
        // Swarm does not replace the ended tasks that a killed release has left.
        if find(engine, service)?.is_some_and(|it| it.spec["Mode"]["Replicated"]["Replicas"] != 0) {
            write(engine, service, image, None, None)?;
        }
        write(engine, service, image, Some(&run), None)?;
        let removed = || Error::Refused(format!("the pull of {image} was cancelled"));
        let puller = find(engine, service)?.ok_or_else(removed)?;
        let login = |it: &Service| {
            it.spec["Labels"][LOGIN_LABEL]
                .as_str()
                .unwrap_or_default()
                .to_owned()
        };
        Ok(Self {
            is_conclusive: local_data::Service::of(&own.spec).is_managed()
                && login(&own) == login(&puller),
            start: Instant::now(),
            engine,
            service,
            image,
            puller,
            run,
        })
    }

    /// Once every node has finished, a warning about those that lack the image.
    ///
    /// # Errors
    /// No node has it.
    pub fn poll(&mut self) -> Result<Poll<Option<String>>> {
        let (swarm, mut tasks) = (
            Swarm::read(self.engine)?,
            self.puller.tasks::<Task>(self.engine)?,
        );
        tasks.retain(|task| template::is_of_run(&task.spec, &self.run) && swarm.is_reachable(task));
        let is_scheduled = tasks.len() >= swarm.available() || self.start.elapsed() > SCHEDULING;
        let is_pulling = tasks.iter().any(|task| task.outcome().is_none());
        if !is_scheduled || is_pulling && self.start.elapsed() < TIMEOUT {
            return Ok(Poll::Pending);
        }
        // Swarm ignores a failed pull, and then cannot create the container.
        let lacks_image = |task: &&Task| match task.outcome() {
            Some(Outcome::Failed { error }) => error.contains("No such image"),
            outcome => outcome.is_none(),
        };
        let hosts = tasks
            .iter()
            .filter(lacks_image)
            .filter_map(|task| swarm.host(task));
        let (hosts, image) = (Vec::from_iter(BTreeSet::from_iter(hosts)), self.image);
        if hosts.is_empty() {
            return Ok(Poll::Ready(None));
        }
        if self.is_conclusive && hosts.len() == tasks.len() {
            return Err(Error::Refused(format!(
                "no host can pull {image}; check the tag and the registry; nothing was changed"
            )));
        }
        let mut warning = format!(
            "image {image} is not on {}, and was not pulled there",
            hosts.join(", ")
        );
        if !self.is_conclusive {
            warning +=
                "; if it needs a login, an administrator stores that with `hive deploy-services`";
        }
        Ok(Poll::Ready(Some(warning)))
    }
}

impl Drop for Pull<'_> {
    /// The next release or deployment replaces a puller that is left.
    fn drop(&mut self) {
        drop(match self.puller.spec["Labels"][LOGIN_LABEL] == "" {
            true => remove(self.engine, &self.puller),
            false => write(self.engine, self.service, self.image, None, None),
        });
    }
}
