//! The service labels by which other subsystems recognize jobs.

use std::collections::HashMap;

/// Marks the services that define jobs, and their runners.
pub const JOBS_LABEL: &str = "hive.jobs";
/// Holds the state of a runner: the service that has one task while a job runs, and none otherwise.
pub const RUNNER_LABEL: &str = "hive.job-runner";

/// Whether these are the labels of a runner. Its task is expected to exit, and must never be restarted.
pub fn is_runner(labels: &Option<HashMap<String, String>>) -> bool {
    labels
        .as_ref()
        .is_some_and(|labels| labels.contains_key(RUNNER_LABEL))
}
