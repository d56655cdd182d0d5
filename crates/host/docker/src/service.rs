//! Swarm services.

use jiff::Timestamp;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{Engine, Error, Result, Version, filter};

/// The swarm's own writes conflict with an update.
const ATTEMPTS: u32 = 6;

/// A service.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Service {
    /// Its ID.
    #[serde(rename = "ID")]
    pub id: String,
    /// An update must name it.
    pub version: Version,
    /// The time of its last change.
    pub updated_at: Timestamp,
    /// Its specification.
    pub spec: Value,
}

impl Service {
    /// All services.
    pub fn all(engine: &Engine) -> Result<Vec<Self>> {
        engine.call("GET /services", "")
    }

    /// The service with this name. Inspecting it would also accept a prefix of another service's ID.
    pub fn find(engine: &Engine, name: &str) -> Result<Option<Self>> {
        let services: Vec<Self> =
            engine.call(&format!("GET /services?{}", filter("name", name)), "")?;
        Ok(services.into_iter().find(|service| service.name() == name))
    }

    /// The same for one that must exist.
    pub fn named(engine: &Engine, name: &str) -> Result<Self> {
        Self::find(engine, name)?.ok_or_else(|| {
            Error::Refused(format!(
                "the swarm has no service `{name}`; an administrator creates it with `hive apply`"
            ))
        })
    }

    /// Its name.
    pub fn name(&self) -> &str {
        self.spec["Name"].as_str().unwrap_or_default()
    }

    /// Its tasks, including those that have ended.
    pub fn tasks<T: DeserializeOwned>(&self, engine: &Engine) -> Result<Vec<T>> {
        engine.call(&format!("GET /tasks?{}", filter("service", &self.id)), "")
    }

    /// Changes the specification of a service, if it exists. It keeps its registry login.
    pub fn edit(engine: &Engine, name: &str, change: impl Fn(&mut Value)) -> Result<()> {
        let mut attempts = 1..ATTEMPTS;
        while let Some(Self {
            id,
            version,
            mut spec,
            ..
        }) = Self::find(engine, name)?
        {
            change(&mut spec);
            match write(
                engine,
                &format!("{id}/update?version={}", version.index),
                spec,
            ) {
                Err(Error::Docker(_, message))
                    if message.contains("out of sequence") && attempts.next().is_some() => {}
                result => return result,
            }
        }
        Ok(())
    }

    /// Gives a service this specification, or removes it.
    pub fn define(engine: &Engine, name: &str, spec: Option<&Value>) -> Result<()> {
        let is_global = |spec: &Value| spec["Mode"]["Global"].is_object();
        if let Some(found) = Self::find(engine, name)? {
            if let Some(spec) = spec.filter(|spec| is_global(spec) == is_global(&found.spec)) {
                return Self::edit(engine, name, |own| own.clone_from(spec));
            }
            engine.call::<Value>(&format!("DELETE /services/{}", found.id), "")?;
        }
        spec.map_or(Ok(()), |spec| write(engine, "create", spec.clone()))
    }
}

fn write(engine: &Engine, request: &str, mut spec: Value) -> Result<()> {
    // dockerd crashes when it compares a task that has a placement with a service that has none.
    if spec["TaskTemplate"]["Placement"].is_null() {
        spec["TaskTemplate"]["Placement"] = json!({});
    }
    engine
        .call::<Value>(&format!("POST /services/{request}"), &spec.to_string())
        .map(drop)
}
