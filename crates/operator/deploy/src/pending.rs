//! Pending tasks that Swarm's scheduler no longer retries.
//!
//! The scheduler drops a task from its queue if it finds no node for it and the service has a newer revision. An update
//! of only the replicas, labels or update policy keeps the task, which then stays pending even when a node returns
//! (moby/moby#53722). The API does not show a task's revision, so this is inferred from timestamps.

use bollard::models::{Service, Task, TaskState};

/// How to replace `task`, if the scheduler may have dropped it.
pub fn advice(service: &Service, task: &Task) -> Option<String> {
    let name = service.spec.as_ref()?.name.as_deref()?;
    (pending_since(task)? < revised_at(service)?).then(|| {
        format!(
            "Swarm may not retry this task, because the service was updated while it was pending; \
             once a node can run it, run `hive docker service update --force {name}`"
        )
    })
}

/// Since when the task has waited for a node. Those of a global service have one from the start.
fn pending_since(task: &Task) -> Option<&str> {
    let status = task.status.as_ref()?;
    let is_waiting = status.state == Some(TaskState::PENDING)
        && task.desired_state <= Some(TaskState::RUNNING)
        && task.node_id.as_deref().is_none_or(str::is_empty);
    // The scheduler writes no error for a task that it drops at the first attempt. The time of an error is preferred,
    // because Swarm may still write a new service's addresses after it has created the tasks.
    let time = match status.err.as_deref().unwrap_or_default() {
        "" => &task.created_at,
        _ => &status.timestamp,
    };
    time.as_deref().filter(|_| is_waiting).map(sortable)
}

/// When the specification was last updated. A rolling update also writes the service to record its progress.
fn revised_at(service: &Service) -> Option<&str> {
    let update = service.update_status.as_ref();
    let started_at = update.and_then(|update| update.started_at.as_deref());
    started_at.or(service.updated_at.as_deref()).map(sortable)
}

/// Docker's timestamps are in UTC and omit trailing zeros, so they sort correctly only without the `Z`.
fn sortable(time: &str) -> &str {
    time.trim_end_matches('Z')
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    const CREATED: &str = "2026-01-02T03:04:05Z";
    const ALLOCATED: &str = "2026-01-02T03:04:05.1Z";
    const PENDING: &str = "2026-01-02T03:04:05.5Z";
    const LATER: &str = "2026-01-02T03:04:05.51Z";

    /// For a pending task and a service that was updated later, but for these changes.
    fn is_advised(service_changes: Value, task_changes: Value) -> bool {
        let merged = |mut object: Value, changes: Value| {
            let changes = changes.as_object().unwrap().clone();
            object.as_object_mut().unwrap().extend(changes);
            object
        };
        let service = json!({"Spec": {"Name": "web"}, "UpdatedAt": LATER});
        let status = json!({"State": "pending", "Timestamp": PENDING, "Err": "no suitable node"});
        let task = json!({"CreatedAt": CREATED, "DesiredState": "running", "Status": status});
        let service = from_value(merged(service, service_changes)).unwrap();
        let task = from_value(merged(task, task_changes)).unwrap();
        advice(&service, &task).is_some()
    }

    #[test]
    fn only_an_update_after_the_scheduler_failed_counts() {
        let is_advised = |changes| is_advised(changes, json!({}));
        let rolling_update = |time: &str| json!({"UpdateStatus": {"StartedAt": time}});
        assert!(is_advised(json!({})));
        assert!(is_advised(rolling_update(LATER)));
        assert!(!is_advised(rolling_update(CREATED)));
        assert!(!is_advised(json!({"UpdatedAt": ALLOCATED})));
    }

    #[test]
    fn a_task_can_be_dropped_before_it_has_an_error() {
        let task = || json!({"Status": {"State": "pending", "Timestamp": PENDING}});
        assert!(is_advised(json!({"UpdatedAt": ALLOCATED}), task()));
        assert!(!is_advised(json!({"UpdatedAt": CREATED}), task()));
    }

    #[test]
    fn only_a_task_that_waits_for_a_node_counts() {
        let is_advised = |changes| is_advised(json!({}), changes);
        assert!(is_advised(json!({"NodeID": ""})));
        assert!(is_advised(json!({"DesiredState": "ready"})));
        assert!(!is_advised(json!({"NodeID": "n1"})));
        assert!(!is_advised(json!({"DesiredState": "shutdown"})));
        assert!(!is_advised(json!({"Status": {"State": "new"}})));
    }
}
