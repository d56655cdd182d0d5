//! Finds services that are meant to run once, but that Swarm would restart.

use bollard::models::{ServiceSpec, TaskSpecRestartPolicyConditionEnum as Condition};
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Entry, Node};

/// Warns if one of `services` waits for the completion of a service that restarts after a success.
pub(crate) fn warn(service: &Entry, spec: &ServiceSpec, services: &Node, report: &mut Report<'_>) {
    let mut conditions = services.entries().iter().filter_map(|other| {
        let dependency = other.node.get("depends_on")?.node.get(&service.key)?;
        dependency.node.get("condition")?.node.as_text()
    });
    let task = spec.task_template.as_ref();
    let restart = task.and_then(|task| task.restart_policy.as_ref()?.condition);
    let mode = spec.mode.as_ref();
    if matches!(restart, None | Some(Condition::ANY))
        && mode.is_some_and(|mode| mode.replicated.is_some() || mode.global.is_some())
        && conditions.any(|condition| condition == "service_completed_successfully")
    {
        report.warn(
            service.place,
            format!("`depends_on` expects service `{}` to run once, but Swarm restarts it whenever it exits", service.key),
            "give it `deploy: {restart_policy: {condition: on-failure}}`",
        );
    }
}
