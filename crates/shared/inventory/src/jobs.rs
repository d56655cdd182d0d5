//! The service labels by which other subsystems recognize jobs.

use std::collections::HashMap;

/// Marks the services that define jobs, and their runners.
pub const JOBS_LABEL: &str = "hive.jobs";
/// Holds the state of a runner: the service that has one task while a job runs, and none otherwise.
pub const RUNNER_LABEL: &str = "hive.job-runner";
/// Marks a service that a restore has stopped. Nothing else may start it, or a job with its volumes.
pub const PAUSED_LABEL: &str = "hive.jobs-paused";
/// Why a service with [`PAUSED_LABEL`] cannot be changed.
pub const RESTORING: &str = "it is stopped for a restore";
/// The next step for [`RESTORING`].
pub const FINISH_RESTORE: &str = "wait for the restore; if it was interrupted, run its command again, or `hive backup restore --abort`";

/// Whether these are the labels of a service that a restore has stopped.
pub fn is_restoring(labels: &Option<HashMap<String, String>>) -> bool {
    labels
        .as_ref()
        .is_some_and(|labels| labels.contains_key(PAUSED_LABEL))
}

/// Whether these are the labels of a runner. Its task is expected to exit, and must never be restarted.
pub fn is_runner(labels: &Option<HashMap<String, String>>) -> bool {
    labels
        .as_ref()
        .is_some_and(|labels| labels.contains_key(RUNNER_LABEL))
}
