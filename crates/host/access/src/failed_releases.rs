//! The services whose last update has failed. Their old tasks may still run, so nothing else would show it.
//!
//! They are labels of one config, which is written under the stage lock.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::jobs::labels;
use hive_docker::{Engine, Result, Version};

/// The config's name, and the label that marks it.
pub const LABEL: &str = "hive.failed-releases";
/// Followed by a service's ID. The value is the service's version at the time.
const PREFIX: &str = "hive.failed-release.";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Service {
    #[serde(rename = "ID")]
    id: String,
    version: Version,
    spec: Value,
    #[serde(default)]
    update_status: Value,
}

impl Service {
    fn name(&self) -> &str {
        self.spec["Name"].as_str().unwrap_or_default()
    }

    fn label(&self) -> String {
        format!("{PREFIX}{}", self.id)
    }

    /// An update that was only slow, or that somebody repeated with Docker, has completed since.
    fn has_failed(&self, labels: &BTreeMap<String, String>) -> bool {
        let version = labels.get(&self.label()).and_then(|it| it.parse().ok());
        version.is_some_and(|version: u64| {
            self.update_status["State"] != "completed" || self.version.index <= version
        })
    }
}

/// The names of the services whose last update has failed.
pub fn list(engine: &Engine) -> Result<Vec<String>> {
    let Some(config) = engine.configs(LABEL)?.pop() else {
        return Ok(Vec::new());
    };
    let labels = labels(&config.spec);
    let services: Vec<Service> = engine.call("GET /services", "")?;
    let failed = services.iter().filter(|it| it.has_failed(&labels));
    let mut names = Vec::from_iter(failed.map(|it| it.name().to_owned()));
    names.sort();
    Ok(names)
}

/// Records that the updates of some services have `failed`, and that the failures of others are `resolved`.
pub fn record(engine: &Engine, failed: &[String], resolved: &[String]) -> Result<()> {
    let config = engine.configs(LABEL)?.pop();
    if config.is_none() && failed.is_empty() {
        return Ok(());
    }
    let old = config
        .as_ref()
        .map(|it| labels(&it.spec))
        .unwrap_or_default();
    let mut new = BTreeMap::from([(LABEL.to_owned(), String::new())]);
    for service in engine.call::<Vec<Service>>("GET /services", "")? {
        let is_in = |names: &[String]| names.iter().any(|name| name == service.name());
        if is_in(failed) || service.has_failed(&old) && !is_in(resolved) {
            new.insert(service.label(), service.version.index.to_string());
        }
    }
    let (request, spec) = match config {
        None if new.len() == 1 => return Ok(()),
        Some(config) if new.len() == 1 => return engine.remove_config(&config).map(drop),
        Some(_) if new == old => return Ok(()),
        Some(mut config) => {
            config.spec["Labels"] = json!(new);
            let (id, version) = (config.id, config.version.index);
            (format!("{id}/update?version={version}"), config.spec)
        }
        // A config cannot be empty.
        None => (
            "create".to_owned(),
            json!({"Name": LABEL, "Labels": new, "Data": "e30="}),
        ),
    };
    let request = format!("POST /configs/{request}");
    engine.call::<Value>(&request, &spec.to_string()).map(drop)
}
