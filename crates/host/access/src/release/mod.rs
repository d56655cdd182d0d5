//! Changes the tag of a service's image, and nothing else.

mod target;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::jobs::Execution;
use crate::sequence::{self, Decision, Safeguard, Steps};
use crate::{local_data, probes};
use hive_docker::Service;
use hive_docker::{Engine, Error, Result};
use hive_snapshots::checkpoints::Update;
pub use target::{Target, repository};

const IMAGE: &str = "/TaskTemplate/ContainerSpec/Image";

/// A deployer's request.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    /// The services and their tags.
    pub targets: Vec<Target>,
    /// The commit of the deployer's checkout, for the history.
    pub commit: Option<String>,
    /// How long to wait for the stage lock, in seconds.
    pub lock_timeout: u64,
    /// Take no snapshot before it.
    #[serde(default)]
    pub no_snapshot: bool,
}

/// What a release did to a service.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Released {
    /// The service.
    pub service: String,
    /// Its image now.
    pub image: String,
    /// False if it already had that image.
    pub changed: bool,
}

impl Released {
    /// The line for the history, if it changed.
    pub fn note(&self) -> Option<String> {
        self.changed
            .then(|| format!("service {} updated: image {}", self.service, self.image))
    }
}

/// What differs between an administrator's release and a deployer's.
#[allow(async_fn_in_trait, reason = "no release is sent to another thread")]
pub trait Operator {
    /// Why a step failed.
    type Error: From<Error>;

    /// A manager.
    async fn engine(&self) -> Engine;
    /// Pulls the new images to the hosts.
    async fn pull(&mut self, changes: &[Released]) -> Result<(), Self::Error>;
    /// Takes the snapshots that the updates need.
    async fn snapshot(&mut self, updates: Vec<Update>) -> Result<(), Self::Error>;
    /// Runs a `pre_deploy` job, and fails unless it succeeds.
    async fn run_job(&mut self, job: Execution) -> Result<(), Self::Error>;
    /// Fails unless the release still has the stage lock.
    fn require_lock(&mut self) -> Result<(), Self::Error>;
    /// Adds a line to the release's entry in the history.
    fn note(&mut self, change: String);
    /// Waits for the tasks.
    async fn wait(&mut self, done: &[Released]) -> Result<(), Self::Error>;
    /// See [`Steps::record`].
    async fn record(
        &mut self,
        services: Vec<String>,
        result: Result<(), Self::Error>,
    ) -> Result<(), Self::Error>;
}

/// Releases the targets.
pub async fn run<O: Operator>(operator: &mut O, targets: &[Target]) -> Result<(), O::Error> {
    let done = Vec::new();
    sequence::run(&mut Release {
        operator,
        targets,
        done,
    })
    .await
}

struct Release<'a, O> {
    operator: &'a mut O,
    targets: &'a [Target],
    done: Vec<Released>,
}

/// A service with its new image.
struct Change {
    released: Released,
    service: Service,
}

impl Change {
    fn read(engine: &Engine, target: &Target) -> Result<Self> {
        let mut service = Service::named(engine, target.service())?;
        hive_snapshots::services::require_not_stopped(&service)?;
        let running = service
            .spec
            .pointer(IMAGE)
            .and_then(Value::as_str)
            .unwrap_or_default();
        // The "tag" would select any image of the host.
        if repository(running) == "sha256" {
            return Err(Error::Refused(format!(
                "service `{}` runs an image ID, which has no tags",
                target.service()
            )));
        }
        let image = format!("{}:{}", repository(running), target.tag);
        let released = Released {
            service: target.service().to_owned(),
            changed: running != image && running.split('@').next() != Some(&image),
            image,
        };
        service.spec["TaskTemplate"]["ContainerSpec"]["Image"] = released.image.clone().into();
        Ok(Self { released, service })
    }

    fn keep_local_data(&mut self, swarm: &local_data::Swarm<'_>) -> Result<()> {
        if let Some(host) = swarm.check(&self.released.service, Some(&self.released.image))? {
            local_data::pin(&mut self.service.spec, &host);
        }
        Ok(())
    }
}

impl<O: Operator> Steps for Release<'_, O> {
    type Plan = Vec<Change>;
    type Error = O::Error;

    async fn pull(&mut self) -> Result<(), O::Error> {
        let changes = Vec::from_iter(self.plan().await?.into_iter().map(|it| it.released));
        let pulled = match changes.is_empty() {
            true => Ok(()),
            false => self.operator.pull(&changes).await,
        };
        for change in &changes {
            check_exists(&self.operator.engine().await, &change.image)?;
        }
        pulled
    }

    async fn plan(&mut self) -> Result<Vec<Change>, O::Error> {
        let (engine, mut changes) = (self.operator.engine().await, Vec::new());
        for (index, target) in self.targets.iter().enumerate() {
            let name = target.service();
            if self.targets[..index]
                .iter()
                .any(|other| other.service() == name)
            {
                return Err(Error::Refused(format!("service `{name}` is named twice")).into());
            }
            changes.push(Change::read(&engine, target)?);
        }
        changes.retain(|change| change.released.changed);
        Ok(changes)
    }

    async fn guard(
        &mut self,
        plan: &mut Vec<Change>,
        safeguard: Safeguard,
    ) -> Result<(), O::Error> {
        match safeguard {
            Safeguard::LocalData => {
                let engine = self.operator.engine().await;
                let swarm = local_data::Swarm::read(&engine)?;
                Ok(plan
                    .iter_mut()
                    .try_for_each(|change| change.keep_local_data(&swarm))?)
            }
            // A release changes neither variables nor ports.
            Safeguard::Passwords | Safeguard::Ports => Ok(()),
        }
    }

    /// The command line names every change.
    async fn confirm(&mut self, _: &Vec<Change>) -> Result<Decision, O::Error> {
        Ok(Decision::Apply)
    }

    async fn snapshot(&mut self, plan: &Vec<Change>) -> Result<(), O::Error> {
        let updates = plan.iter().map(|change| Update {
            spec: change.service.spec.clone(),
            may_migrate: true,
            existing: Default::default(),
        });
        self.operator.snapshot(updates.collect()).await
    }

    async fn write(&mut self, plan: &Vec<Change>) -> Result<(), O::Error> {
        for change in plan {
            if let Some(job) = Execution::pre_deploy(change.service.spec.clone())? {
                self.operator.run_job(job).await?;
            }
        }
        self.operator.require_lock()?;
        let engine = self.operator.engine().await;
        for target in self.targets {
            let released = update(&engine, target)?;
            if let Some(change) = released.note() {
                self.operator.note(change);
            }
            self.done.push(released);
        }
        Ok(())
    }

    async fn wait(&mut self, _: &Vec<Change>) -> Result<(), O::Error> {
        self.operator.wait(&self.done).await
    }

    async fn record(
        &mut self,
        _: &Vec<Change>,
        result: Result<(), O::Error>,
    ) -> Result<(), O::Error> {
        let services = self.targets.iter().map(|it| it.service().to_owned());
        self.operator.record(services.collect(), result).await
    }
}

/// A mistyped tag would stop a task. Only a registry that needs no login says for certain that one is missing.
fn check_exists(engine: &Engine, image: &str) -> Result<()> {
    let inspect = |kind: &str| engine.call::<Value>(&format!("GET /{kind}/{image}/json"), "");
    match inspect("images").or_else(|_| inspect("distribution")) {
        Err(Error::Docker(_, message)) if message.contains("manifest unknown") => {
            Err(Error::Refused(format!(
                "the registry has no image {image}; nothing was changed"
            )))
        }
        _ => Ok(()),
    }
}

/// Reads the service again, since a job may have taken long.
fn update(engine: &Engine, target: &Target) -> Result<Released> {
    let mut attempts = 0..5;
    loop {
        let mut change = Change::read(engine, target)?;
        if !change.released.changed {
            return Ok(change.released);
        }
        change.keep_local_data(&local_data::Swarm::read(engine)?)?;
        let Change {
            released,
            mut service,
        } = change;
        let container = &mut service.spec["TaskTemplate"]["ContainerSpec"];
        probes::remove(container);
        if let Ok(image) = engine.call::<Value>(&format!("GET /images/{}/json", released.image), "")
        {
            probes::add(container, &image["Config"]["Healthcheck"]);
        }
        // Without new credentials, Docker keeps those that the service has.
        let request = format!(
            "POST /services/{}/update?version={}",
            service.id, service.version.index
        );
        match engine.call::<Value>(&request, &service.spec.to_string()) {
            Err(Error::Docker(_, message))
                if message.contains("out of sequence") && attempts.next().is_some() => {}
            result => return result.map(|_| released),
        }
    }
}
