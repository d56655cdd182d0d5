//! How the services of the site's stacks are planned and awaited differently from others.

use bollard::models::{
    HealthConfig, ServiceSpec, ServiceSpecUpdateConfigOrderEnum as Order,
    ServiceUpdateStatusStateEnum as Update,
};
use hive_site::stacks::START_PERIOD;

use crate::desired::{DesiredService, Owner};
use crate::plan::{Action, Step};

/// The start period that 0.4.0 gave a health check in the Compose file, in nanoseconds.
const RELEASED_START_PERIOD: i64 = 600_000_000_000;

/// The stack of a service, if the site declares it.
pub fn stack_of(spec: &ServiceSpec) -> Option<&str> {
    let (labels, site) = (spec.labels.as_ref()?, Owner::site());
    let stack = labels.get(&Owner::stack("").label)?;
    (labels.get(&site.label) == Some(&site.value)).then_some(stack)
}

/// Whether a paused update has nothing left to do. Swarm pauses when a new task exits early, even after it has done its
/// work or because its database is restarting. It still restarts that task, as Docker Compose would.
pub(crate) fn is_pause_harmless(spec: &ServiceSpec, update: Option<Update>) -> bool {
    let replicas = spec
        .mode
        .as_ref()
        .and_then(|mode| mode.replicated.as_ref()?.replicas);
    let order = spec.update_config.as_ref().and_then(|update| update.order);
    update == Some(Update::PAUSED)
        && stack_of(spec).is_some()
        && replicas == Some(1)
        && order != Some(Order::START_FIRST)
}

/// The service without the default host name and start period that `running` lacks, if it lacks any.
///
/// Release 0.4.0 set neither. A restart for their sake would interrupt the service, and empty its volumes without a name.
pub(crate) fn postponed(service: &DesiredService, running: &ServiceSpec) -> Option<DesiredService> {
    stack_of(&service.spec)?;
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
                Some("labels" | "replicas" | "update" | "rollback" | crate::DATA_HOST)
            )
        }),
        _ => false,
    }
}
