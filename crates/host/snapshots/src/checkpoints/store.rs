//! Checkpoints in Docker configs, which viewers cannot read.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_inventory::checkpoints::{CONFIG_LABEL, KEEPS_LABEL};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::{Cause, Checkpoint, History, VERSION, scope};
use hive_docker::{Config, Engine, Result};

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
pub(crate) fn store(engine: &Engine, checkpoint: &Checkpoint) -> Result<()> {
    let name = config_name(&checkpoint.id());
    let state = if checkpoint.is_finished { FINISHED } else { "" };
    let configs = engine.configs(CONFIG_LABEL)?;
    if let Some(mut config) = configs.into_iter().find(|config| config.name() == name) {
        config.spec["Labels"][CONFIG_LABEL] = state.into();
        return engine.update_config(&config);
    }
    let kept = Vec::from_iter(checkpoint.grants().into_iter().map(|(_, name)| name));
    let labels = json!({CONFIG_LABEL: state, KEEPS_LABEL: kept.join(" ")});
    let data = STANDARD.encode(serde_json::to_vec(checkpoint)?);
    let spec = json!({"Name": name, "Labels": labels, "Data": data});
    engine
        .call::<Value>("POST /configs/create", &spec.to_string())
        .map(drop)
}

pub(crate) fn remove(engine: &Engine, ids: &[String]) -> Result<()> {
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
