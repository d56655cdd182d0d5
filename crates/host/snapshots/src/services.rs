//! Stops services while their data is replaced, and starts them again.

use hive_docker::{Engine, Error, Result, Service};
use hive_inventory::jobs::{FINISH_RESTORE, PAUSED_LABEL, RESTORING, RUNNER_LABEL};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A global service cannot be scaled, so it is stopped with a constraint that no node meets.
const NO_NODE: &str = "node.id==stopped-for-hive-backup-restore";

/// How many tasks a service wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scale {
    /// This many.
    Replicas(u64),
    /// One on each node.
    Global,
}

impl Scale {
    /// That of a specification; `None` for a job.
    pub fn of(spec: &Value) -> Option<Self> {
        let replicas = spec["Mode"]["Replicated"].as_object();
        let replicas = replicas.map(|it| it.get("Replicas").and_then(Value::as_u64).unwrap_or(1));
        let global = spec["Mode"]["Global"].is_object().then_some(Self::Global);
        (replicas.map(Self::Replicas).or(global)).filter(|_| spec["Labels"][RUNNER_LABEL].is_null())
    }
}

/// Whether [`stop`] has stopped the service with this specification.
pub fn is_stopped(spec: &Value) -> bool {
    spec["Labels"][PAUSED_LABEL].is_string()
}

/// Fails while its data is being replaced.
pub fn require_not_stopped(service: &Service) -> Result<()> {
    match is_stopped(&service.spec) {
        false => Ok(()),
        true => Err(Error::Refused(format!(
            "service {}: {RESTORING}; {FINISH_RESTORE}",
            service.name()
        ))),
    }
}

/// `None` lets no task run.
fn set_scale(spec: &mut Value, scale: Option<Scale>) {
    if spec["Mode"]["Global"].is_object() {
        let constraints = &mut spec["TaskTemplate"]["Placement"]["Constraints"];
        let own = constraints
            .as_array()
            .cloned()
            .unwrap_or_default()
            .into_iter();
        *constraints = own
            .filter(|it| it != NO_NODE)
            .chain(scale.is_none().then(|| NO_NODE.into()))
            .collect();
    } else if let Scale::Replicas(count) = scale.unwrap_or(Scale::Replicas(0)) {
        spec["Mode"]["Replicated"]["Replicas"] = count.into();
    }
}

/// Ends the tasks of a service, and keeps jobs and deployments away from it.
pub fn stop(engine: &Engine, name: &str) -> Result<()> {
    Service::edit(engine, name, |spec| {
        spec["Labels"][PAUSED_LABEL] = "".into();
        set_scale(spec, None);
    })
}

/// Undoes [`stop`].
pub fn start(engine: &Engine, name: &str, scale: Scale) -> Result<()> {
    Service::edit(engine, name, |spec| {
        spec["Labels"]
            .as_object_mut()
            .and_then(|it| it.remove(PAUSED_LABEL));
        set_scale(spec, Some(scale));
    })?;
    forget_previous(engine, name)
}

/// Otherwise `hive rollback` would return to the stopped definition.
pub(crate) fn forget_previous(engine: &Engine, name: &str) -> Result<()> {
    Service::edit(engine, name, |_| ())
}
