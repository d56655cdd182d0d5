//! A running service of a stack gets its default host name and start period only when its tasks are replaced anyway.
//!
//! Release 0.4.0 set neither. A restart for their sake would interrupt the service, and empty its volumes without a name.

use bollard::models::{HealthConfig, ServiceSpec};
use hive_site::stacks::START_PERIOD;

use crate::desired::{DesiredService, Owner};
use crate::plan::{Action, Step};

/// The start period that 0.4.0 gave a health check in the Compose file, in nanoseconds.
const RELEASED_START_PERIOD: i64 = 600_000_000_000;

/// The service without the defaults that `running` lacks, if it lacks any.
pub(crate) fn postponed(service: &DesiredService, running: &ServiceSpec) -> Option<DesiredService> {
    let labels = service.spec.labels.as_ref()?;
    labels
        .get(&Owner::stack("").label)
        .and(labels.get(&Owner::site().label))?;
    let running = running.task_template.as_ref()?.container_spec.as_ref()?;
    let period = running
        .health_check
        .as_ref()
        .and_then(|check| check.start_period)
        .filter(|nanos| *nanos > 0);
    let has_hostname = running
        .hostname
        .as_ref()
        .is_some_and(|name| !name.is_empty());
    if has_hostname && period.is_some_and(|nanos| nanos != RELEASED_START_PERIOD) {
        return None;
    }
    let mut kept = service.clone();
    let container = kept.spec.task_template.as_mut()?.container_spec.as_mut()?;
    container
        .hostname
        .take_if(|name| !has_hostname && name.contains(".{{.Task.Slot}}."));
    let is_default = |check: &&mut HealthConfig| {
        check.start_period.and_then(|nanos| nanos.try_into().ok()) == Some(START_PERIOD.as_nanos())
    };
    if let Some(check) = container.health_check.as_mut().filter(is_default) {
        check.start_period = period;
    }
    container
        .health_check
        .take_if(|check| running.health_check.is_none() && *check == HealthConfig::default());
    Some(kept)
}

/// Whether the step leaves the running tasks alone.
pub(crate) fn keeps_tasks(step: &Step) -> bool {
    match &step.action {
        Action::Unchanged => true,
        Action::Update {
            changes,
            force: None,
        } => changes.iter().all(|change| {
            matches!(
                change.path.split('.').next(),
                Some("labels" | "replicas" | "update" | "rollback")
            )
        }),
        _ => false,
    }
}
