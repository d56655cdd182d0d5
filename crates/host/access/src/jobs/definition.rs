//! A job's definition, and its form in service labels.

use std::collections::BTreeMap;

use hive_inventory::jobs::JOBS_LABEL;
use serde::{Deserialize, Serialize};

use super::Schedule;
use hive_docker::{Error, Result};

/// The name of the job that runs before its service is updated.
pub const PRE_DEPLOY: &str = "pre-deploy";
/// With a job's name, the label of its settings.
pub const SETTINGS_PREFIX: &str = "hive.job.";
/// With a job's name, the label of its command, which plans and viewers do not see.
pub const COMMAND_PREFIX: &str = "hive.job-command.";

/// A job of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Job {
    /// Replaces the service's command. Empty if it is concealed.
    #[serde(skip)]
    pub command: Vec<String>,
    /// In seconds, including the time to place the task and pull its image.
    pub timeout: u64,
    /// When it runs by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Schedule>,
    /// The services that must be running first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<String>,
}

impl Job {
    /// In seconds.
    pub const DEFAULT_TIMEOUT: u64 = 3600;

    /// A job without a schedule.
    pub fn new(command: Vec<String>, timeout: u64) -> Self {
        Self {
            command,
            timeout,
            schedule: None,
            needs: Vec::new(),
        }
    }

    /// The labels that define it under `name`.
    pub fn labels(&self, name: &str) -> [(String, String); 3] {
        // Strings and numbers always serialize.
        let settings = serde_json::to_string(self).unwrap_or_default();
        let command = serde_json::to_string(&self.command).unwrap_or_default();
        [
            (JOBS_LABEL.to_owned(), "true".to_owned()),
            (format!("{SETTINGS_PREFIX}{name}"), settings),
            (format!("{COMMAND_PREFIX}{name}"), command),
        ]
    }

    /// The names of the jobs that a service's labels define.
    pub fn names(labels: &BTreeMap<String, String>) -> impl Iterator<Item = &str> {
        let keys = labels.keys().filter(|_| labels.contains_key(JOBS_LABEL));
        keys.filter_map(|key| key.strip_prefix(SETTINGS_PREFIX))
    }

    /// Reads one of them.
    pub fn read(labels: &BTreeMap<String, String>, name: &str) -> Result<Option<Self>> {
        let key = format!("{SETTINGS_PREFIX}{name}");
        let Some(settings) = labels.get(&key) else {
            return Ok(None);
        };
        let mut job: Self = serde_json::from_str(settings)
            .map_err(|_| Error::Refused(format!("the label {key} is not a job definition")))?;
        let command = labels.get(&format!("{COMMAND_PREFIX}{name}"));
        job.command = command
            .and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default();
        Ok(Some(job))
    }
}

/// The services that the `pre_deploy` job in a service's specification needs.
pub fn needed_by_migration(spec: &serde_json::Value) -> Result<Vec<String>> {
    let job = Job::read(&super::labels(spec), PRE_DEPLOY)?;
    Ok(job.into_iter().flat_map(|job| job.needs).collect())
}
