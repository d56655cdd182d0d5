//! Checkpoints in Docker configs, which viewers cannot read, and writing their definitions back.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_inventory::checkpoints::{CONFIG_LABEL, KEEPS_LABEL};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::{Cause, Checkpoint, History, VERSION, scope};
use crate::engine::{Config, Engine, Error, Result};
use crate::jobs::Service;

/// The value of [`CONFIG_LABEL`] once the update or rollback has succeeded.
const FINISHED: &str = "finished";

fn config_name(id: &str) -> String {
    format!("{CONFIG_LABEL}.{id}")
}

impl History {
    /// Leaves out the records of later releases.
    pub fn read(engine: &Engine) -> Result<Self> {
        let read = |config: &Config| {
            let mut checkpoint = config.data::<Checkpoint>().ok()?;
            checkpoint.is_finished = config.spec["Labels"][CONFIG_LABEL] == FINISHED;
            (checkpoint.version == VERSION).then_some(checkpoint)
        };
        let mut all = Vec::from_iter(engine.configs(CONFIG_LABEL)?.iter().filter_map(read));
        all.sort_by_key(|checkpoint| checkpoint.number);
        Ok(Self(all))
    }
}

impl Checkpoint {
    /// The IDs and names of the secrets and configs that its services use.
    pub fn grants(&self) -> BTreeSet<(&str, &str)> {
        let mut grants = BTreeSet::new();
        for spec in self.services.values().flatten() {
            for kind in ["Secret", "Config"] {
                let all = spec["TaskTemplate"]["ContainerSpec"][format!("{kind}s")].as_array();
                grants.extend(all.into_iter().flatten().filter_map(|grant| {
                    let id = grant[format!("{kind}ID")].as_str();
                    id.zip(grant[format!("{kind}Name")].as_str())
                }));
            }
        }
        grants
    }

    /// The images of its services.
    pub fn images(&self) -> impl Iterator<Item = &str> {
        self.services.values().flatten().filter_map(scope::image)
    }
}

/// Records a checkpoint, or whether a recorded one is finished.
pub fn store(engine: &Engine, checkpoint: &Checkpoint) -> Result<()> {
    let name = config_name(&checkpoint.id());
    let state = if checkpoint.is_finished { FINISHED } else { "" };
    let configs = engine.configs(CONFIG_LABEL)?;
    let (request, spec) = match configs.into_iter().find(|config| config.name() == name) {
        Some(mut config) => {
            config.spec["Labels"][CONFIG_LABEL] = state.into();
            let (id, version) = (config.id, config.version.index);
            (format!("{id}/update?version={version}"), config.spec)
        }
        None => {
            let kept = Vec::from_iter(checkpoint.grants().into_iter().map(|(_, name)| name));
            let labels = json!({CONFIG_LABEL: state, KEEPS_LABEL: kept.join(" ")});
            let data = STANDARD.encode(serde_json::to_vec(checkpoint)?);
            let spec = json!({"Name": name, "Labels": labels, "Data": data});
            ("create".to_owned(), spec)
        }
    };
    let request = format!("POST /configs/{request}");
    engine.call::<Value>(&request, &spec.to_string()).map(drop)
}

pub(super) fn remove(engine: &Engine, ids: &[String]) -> Result<()> {
    if ids.is_empty() {
        return Ok(());
    }
    for config in engine.configs(CONFIG_LABEL)? {
        if ids.iter().any(|id| config_name(id) == config.name()) {
            engine.remove_config(&config)?;
        }
    }
    Ok(())
}

/// Records that the updates of the `deployed` services have succeeded, except for those that have `failed`. Returns the
/// ways back for those.
pub fn settle(engine: &Engine, deployed: &[String], failed: &[String]) -> Result<Vec<String>> {
    let history = History::read(engine)?;
    let last = |name: &String| (history.0.iter()).rfind(|it| it.services.contains_key(name));
    let mut finished = BTreeSet::new();
    for (name, checkpoint) in deployed.iter().filter_map(|it| Some((it, last(it)?))) {
        if checkpoint.cause == Cause::Update
            && !checkpoint.is_finished
            && checkpoint.updates.contains_key(name)
            && !failed.iter().any(|name| checkpoint.covers(name))
            && finished.insert(checkpoint.number)
        {
            let mut checkpoint = checkpoint.clone();
            checkpoint.is_finished = true;
            store(engine, &checkpoint)?;
        }
    }
    Ok(history.offers(failed, Timestamp::now().as_second()))
}

/// The images that a rollback may need.
pub fn images(engine: &Engine) -> Result<BTreeSet<String>> {
    let (history, now) = (History::read(engine)?, Timestamp::now().as_second());
    let current = history.0.iter().filter(|it| !it.is_expired(now));
    Ok((current.flat_map(Checkpoint::images).map(str::to_owned)).collect())
}

/// Gives a service this specification, or removes it. It keeps its registry login.
pub fn define(engine: &Engine, name: &str, spec: Option<&Value>) -> Result<()> {
    let is_global = |spec: &Value| spec["Mode"]["Global"].is_object();
    let mut attempts = 0..5;
    loop {
        let request = match (Service::find(engine, name)?, spec) {
            (None, None) => return Ok(()),
            (None, Some(_)) => "create".to_owned(),
            (Some(found), Some(spec)) if is_global(&found.spec) == is_global(spec) => {
                format!("{}/update?version={}", found.id, found.version.index)
            }
            (Some(found), _) => {
                engine.call::<Value>(&format!("DELETE /services/{}", found.id), "")?;
                continue;
            }
        };
        let mut body = spec.cloned().unwrap_or_default();
        // dockerd crashes when it compares a task that has a placement with a service that has none.
        if body["TaskTemplate"]["Placement"].is_null() {
            body["TaskTemplate"]["Placement"] = json!({});
        }
        let body = body.to_string();
        match engine.call::<Value>(&format!("POST /services/{request}"), &body) {
            Err(Error::Docker(_, message))
                if message.contains("out of sequence") && attempts.next().is_some() => {}
            result => return result.map(drop),
        }
    }
}
