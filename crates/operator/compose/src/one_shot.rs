//! Finds services that are meant to run once, but that Swarm would restart.

use hive_site::service::model::{Mode, RestartCondition, Service};
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Entry, Node};

/// Warns if one of `services` waits for the completion of a service that restarts after a success.
pub(crate) fn warn(service: &Entry, read: &Service, services: &Node, report: &mut Report<'_>) {
    let mut conditions = services.entries().iter().filter_map(|other| {
        let dependency = other.node.get("depends_on")?.node.get(&service.key)?;
        dependency.node.get("condition")?.node.as_text()
    });
    let restart = read.restart.as_ref().and_then(|policy| policy.condition);
    if matches!(restart, None | Some(RestartCondition::Any))
        && matches!(read.mode, Mode::Replicated(_) | Mode::Global)
        && conditions.any(|condition| condition == "service_completed_successfully")
    {
        report.warn(
            service.place,
            format!("`depends_on` expects service `{}` to run once, but Swarm restarts it whenever it exits", service.key),
            "give it `deploy: {restart_policy: {condition: on-failure}}`",
        );
    }
}
