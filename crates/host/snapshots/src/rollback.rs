//! Returns services and their volumes to a checkpoint.
//!
//! Its journal is a Docker config, so any manager can resume it, and a stage has one rollback at a time. The services stay
//! stopped, with their present definitions, until all volumes are switched.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use hive_docker::{Config, Engine, Service};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::checkpoints::{self, Checkpoint, History, Request, Snapshots};
use crate::services::{self, Scale};
use crate::{Error, Result};

/// The config's name, and its label with the [`Step`].
const NAME: &str = "hive.rollback";
/// Identifies the run that may continue.
const OWNER_LABEL: &str = "hive.rollback.owner";

/// A rollback of definitions and data.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Rollback {
    /// What to return to.
    pub target: Checkpoint,
    /// What it replaces. It has no volumes if the rollback cannot be undone.
    pub before: Checkpoint,
}

/// What is being done. Each step can be repeated until the next is recorded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// The services stop, and the snapshots for the undo are taken. The data is unchanged.
    #[default]
    Stopping,
    /// The volumes are switched.
    Switching,
    /// The services get the target's definitions, and may write.
    Starting,
}

/// What a rollback needs from the hosts.
pub trait Hosts {
    /// Why they fail.
    type Error: From<Error> + fmt::Display;

    /// Shows a line of progress.
    fn log(&self, line: impl fmt::Display);
    /// Fails unless all volumes can be switched to the checkpoint.
    fn require_snapshots(&self, target: &Checkpoint) -> Result<(), Self::Error>;
    /// Returns once the services have no tasks, and the volumes no users.
    fn wait_for_stop(&self, scope: &Scope) -> Result<(), Self::Error>;
    /// Takes snapshots.
    fn take(&self, request: &Request) -> Result<BTreeMap<String, Snapshots>, Self::Error>;
    /// Switches a volume to the checkpoint.
    fn switch(&self, target: &Checkpoint, volume: &str) -> Result<(), Self::Error>;
    /// Returns once the service has a task.
    fn wait_for_start(&self, service: &str) -> Result<(), Self::Error>;
}

/// What other operations must leave alone during a rollback.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Scope {
    /// The services that it stops.
    pub services: BTreeSet<String>,
    /// The volumes that it switches.
    pub volumes: BTreeSet<String>,
    /// The ways to end it.
    pub message: String,
    /// When it was planned, in Unix time.
    pub time: i64,
}

/// A rollback that is running, or was interrupted.
#[derive(Debug, Serialize, Deserialize)]
pub struct Journal {
    /// What it does.
    pub rollback: Rollback,
    /// The other users of the volumes, which keep their definitions.
    pub others: BTreeMap<String, Scale>,
    /// How far it has come. A label of the config replaces this.
    pub step: Step,
    #[serde(skip)]
    owner: Option<String>,
}

fn config(engine: &Engine) -> hive_docker::Result<Option<Config>> {
    Ok(engine
        .configs(NAME)?
        .into_iter()
        .find(|it| it.name() == NAME))
}

impl Journal {
    /// A journal that has not been stored yet.
    pub fn new(rollback: Rollback, others: BTreeMap<String, Scale>, step: Step) -> Self {
        Self {
            rollback,
            others,
            step,
            owner: None,
        }
    }

    /// Plans the rollback for the services as they are now.
    pub fn plan(engine: &Engine, rollback: Rollback) -> Result<Self> {
        if let Some(other) = Self::read(engine)? {
            return Err(Error::Unfinished(other.scope().message));
        }
        // An interrupted command may have left a rollback running, which has ended since this one was planned.
        if History::read(engine)?.has(&rollback.before.id()) {
            return Err(Error::Superseded);
        }
        let (target, mut others) = (&rollback.target, BTreeMap::new());
        for service in Service::all(engine)? {
            let is_own = target.services.contains_key(service.name());
            let mut volumes = checkpoints::volumes_of(&service.spec);
            if is_own || volumes.any(|it| target.volumes.contains_key(it)) {
                services::require_not_stopped(&service)?;
                let scale = Scale::of(&service.spec).filter(|_| !is_own);
                others.extend(scale.map(|scale| (service.name().to_owned(), scale)));
            }
        }
        Ok(Self::new(rollback, others, Step::Stopping))
    }

    /// The stage's unfinished rollback.
    pub fn read(engine: &Engine) -> hive_docker::Result<Option<Self>> {
        let Some(config) = config(engine)? else {
            return Ok(None);
        };
        let (mut journal, step) = (config.data::<Self>()?, &config.spec["Labels"][NAME]);
        if step != "" {
            journal.step = Step::deserialize(step)?;
        }
        Ok(Some(journal))
    }

    /// Stores it. Returns false if the stage has another.
    pub fn store(&self, engine: &Engine) -> Result<bool> {
        Ok(engine.create_config(NAME, NAME, self)?)
    }

    /// See [`Scope`].
    pub fn scope(&self) -> Scope {
        let (target, name) = (&self.rollback.target, &self.rollback.target.name);
        Scope {
            services: (target.services.keys().chain(self.others.keys()))
                .cloned()
                .collect(),
            volumes: target.volumes.keys().cloned().collect(),
            message: format!(
                "the rollback of {name} to snapshot {} is unfinished; resume it with `hive rollback --data {name}`, or keep the data as it is, with the definitions from before the rollback, with `hive rollback --data {name} --abort`",
                target.id()
            ),
            time: self.rollback.before.time,
        }
    }

    /// The config, unless another run has taken over. A run's first call takes over.
    fn own(&mut self, engine: &Engine) -> Result<Config> {
        let mut config = config(engine)?.ok_or(Error::Superseded)?;
        let (stored, labels) = (config.data::<Self>()?, &mut config.spec["Labels"]);
        let step = Step::deserialize(&labels[NAME]).unwrap_or(stored.step);
        let is_own = match &self.owner {
            Some(owner) => labels[OWNER_LABEL] == *owner,
            None => step == self.step && stored.rollback.before.time == self.rollback.before.time,
        };
        let new = || jiff::Timestamp::now().to_string();
        labels[OWNER_LABEL] = self.owner.get_or_insert_with(new).as_str().into();
        is_own.then_some(config).ok_or(Error::Superseded)
    }

    fn record(&mut self, engine: &Engine, step: Step) -> Result {
        let mut config = self.own(engine)?;
        config.spec["Labels"][NAME] = serde_json::to_value(step)?;
        // After an error, the write may still take effect.
        self.step = step;
        Ok(engine.update_config(&config)?)
    }

    /// Carries out the rest. If that fails before any data has changed, the services start again.
    pub fn run<H: Hosts>(mut self, engine: &Engine, hosts: &H) -> Result<(), H::Error> {
        self.record(engine, self.step)?;
        if let Err(error) = self.switch(engine, hosts) {
            match self.step {
                Step::Stopping => match self.restart_unchanged(engine, hosts) {
                    Ok(()) => hosts.log("nothing was rolled back"),
                    Err(also) => hosts.log(format_args!("{also}\n{}", self.scope().message)),
                },
                _ => hosts.log(self.scope().message),
            }
            return Err(error);
        }
        let started = self.finish(engine, hosts);
        let started = started.inspect_err(|_| hosts.log(self.scope().message))?;
        started
            .iter()
            .try_for_each(|name| hosts.wait_for_start(name))
    }

    fn switch<H: Hosts>(&mut self, engine: &Engine, hosts: &H) -> Result<(), H::Error> {
        if self.step == Step::Starting {
            return Ok(());
        }
        let (scope, target) = (self.scope(), self.rollback.target.clone());
        for name in &scope.services {
            hosts.log(format_args!("{name}: stopping the service"));
            services::stop(engine, name).map_err(Error::from)?;
        }
        hosts.wait_for_stop(&scope)?;
        if self.step == Step::Stopping {
            // They could expire until the journal was stored.
            hosts.require_snapshots(&target)?;
            self.record(engine, Step::Stopping)?;
            let before = &mut self.rollback.before;
            checkpoints::remove(engine, &[before.id()]).map_err(Error::from)?;
            if !before.volumes.is_empty() {
                hosts.log("taking the snapshot for an undo");
                before.volumes = hosts.take(&before.request())?;
                // A volume that is not mounted has no known usage.
                for (own, earlier) in before.volumes.values_mut().zip(target.volumes.values()) {
                    own.bytes = own.bytes.max(earlier.bytes);
                }
            }
            checkpoints::store(engine, before).map_err(Error::from)?;
        }
        for volume in &scope.volumes {
            self.record(engine, Step::Switching)?;
            hosts.log(format_args!(
                "volume {volume}: switching to snapshot {}",
                target.id()
            ));
            hosts.switch(&target, volume)?;
        }
        Ok(self.record(engine, Step::Starting)?)
    }

    /// Returns the services that are to have tasks.
    fn finish(&mut self, engine: &Engine, hosts: &impl Hosts) -> Result<Vec<String>> {
        let started = self.start_services(engine, hosts, &self.rollback.target.services)?;
        let mut before = self.rollback.before.clone();
        before.is_finished = true;
        checkpoints::store(engine, &before)?;
        engine.remove_config(&self.own(engine)?)?;
        Ok(started)
    }

    /// Starts the services with the definitions from before, and ends the rollback.
    fn restart_unchanged(&mut self, engine: &Engine, hosts: &impl Hosts) -> Result {
        self.record(engine, self.step)?;
        if self.step == Step::Stopping {
            checkpoints::remove(engine, &[self.rollback.before.id()])?;
        }
        self.start_services(engine, hosts, &self.rollback.before.services)?;
        engine.remove_config(&self.own(engine)?)?;
        Ok(())
    }

    /// Ends the rollback with the data as it is. The old definitions start only if all volumes have the old data.
    pub fn abort(mut self, engine: &Engine, hosts: &impl Hosts) -> Result {
        let before = self.rollback.before.clone();
        match self.step {
            Step::Stopping => self.restart_unchanged(engine, hosts)?,
            Step::Switching => {
                self.restart_unchanged(engine, hosts)?;
                hosts.log("some volumes may already have the data of the snapshot");
                if !before.volumes.is_empty() {
                    hosts.log(format_args!(
                        "`{}` returns all to their state before the rollback, and DISCARDS all writes from now on",
                        before.command()
                    ));
                }
            }
            Step::Starting => {
                hosts.log("all volumes have the data of the snapshot, so the rollback is completed instead");
                self.record(engine, Step::Starting)?;
                self.finish(engine, hosts)?;
            }
        }
        hosts.log("ended the rollback");
        Ok(())
    }

    fn start_services(
        &self,
        engine: &Engine,
        hosts: &impl Hosts,
        definitions: &BTreeMap<String, Option<Value>>,
    ) -> Result<Vec<String>> {
        // A service that is removed may have a port or an address that another gets back.
        for (name, _) in definitions.iter().filter(|(_, spec)| spec.is_none()) {
            Service::define(engine, name, None)?;
        }
        let mut scales = BTreeMap::new();
        for (name, spec) in definitions
            .iter()
            .filter_map(|(name, spec)| Some((name, spec.as_ref()?)))
        {
            hosts.log(format_args!("{name}: starting the service"));
            Service::define(engine, name, Some(spec))?;
            services::forget_previous(engine, name)?;
            scales.extend(Scale::of(spec).map(|scale| (name.clone(), scale)));
        }
        for (name, scale) in &self.others {
            hosts.log(format_args!("{name}: starting the service"));
            services::start(engine, name, *scale)?;
            scales.extend(Service::find(engine, name)?.map(|_| (name.clone(), *scale)));
        }
        scales.retain(|_, scale| *scale != Scale::Replicas(0));
        Ok(scales.into_keys().collect())
    }
}
