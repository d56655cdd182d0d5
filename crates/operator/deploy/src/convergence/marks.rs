//! A service that is constrained to a mark cannot be placed before the mark's owner runs.

use bollard::models::{Service, Task, TaskState};

/// Whether `service` must run on the node that has the `HIVE_MARK` of `owner`.
pub fn follows(service: &Service, owner: &Service) -> bool {
    let find = || {
        let mark = owner.spec.as_ref()?.labels.as_ref()?.get("HIVE_MARK")?;
        let task = service.spec.as_ref()?.task_template.as_ref()?;
        let constraints = task.placement.as_ref()?.constraints.as_ref()?;
        constraints.iter().find(|constraint| {
            let key = constraint.split_once("==").map(|(key, _)| key.trim());
            key.and_then(|key| key.strip_prefix("node.labels.")) == Some(mark.trim())
        })
    };
    service.id != owner.id && find().is_some()
}

/// Whether a task of the service has a node but does not run yet.
pub fn has_starting_task(service: &Service, tasks: &[Task]) -> bool {
    tasks.iter().any(|task| {
        let state = task.status.as_ref().and_then(|status| status.state);
        task.service_id == service.id
            && task.desired_state <= Some(TaskState::RUNNING)
            && state.is_some_and(|state| (TaskState::ASSIGNED..TaskState::RUNNING).contains(&state))
    })
}
