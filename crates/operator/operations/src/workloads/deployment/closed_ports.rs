//! Published ports that the firewall closes although the site chose their numbers.

use anyhow::anyhow;
use bollard::models::ServiceSpec;
use hive_deploy::actual::Actual;
use hive_deploy::plan::{Kind, Plan};
use hive_site::{Closed, Stage};

use crate::error::{CommandError, Result};
use crate::output;

/// Each such port of a service, as `firewall.allow` names it.
fn closed(spec: &ServiceSpec, stage: &Stage) -> Vec<(String, Closed)> {
    let ports = spec.endpoint_spec.iter().flat_map(|it| &it.ports).flatten();
    let closed = ports.filter_map(|port| {
        let number = u16::try_from(port.published_port?)
            .ok()
            .filter(|it| *it != 0)?;
        let protocol = port.protocol.map_or("tcp".into(), |it| it.to_string());
        let cause = stage.closes_port(number, &protocol)?;
        Some((format!("{number}/{protocol}"), cause))
    });
    closed.collect()
}

/// Refuses the ports that only the default closes.
pub fn require_decision<'a>(
    specs: impl IntoIterator<Item = &'a ServiceSpec>,
    stage: &Stage,
) -> Result<()> {
    let (mut services, mut ports) = (Vec::new(), Vec::new());
    for spec in specs {
        let mut own = closed(spec, stage);
        own.retain(|(_, cause)| *cause == Closed::ByDefault);
        services.extend(spec.name.as_deref().filter(|_| !own.is_empty()));
        ports.extend(own.into_iter().map(|(port, _)| port));
    }
    if ports.is_empty() {
        return Ok(());
    }
    let (services, ports) = (services.join(", "), ports.join(", "));
    let error = anyhow!(
        "stage {} does not state whether {ports} of {services} is public; ports from 10000 up are private by default",
        stage.name
    );
    Err(CommandError::from(error).hint(format!(
        "add `firewall: {{allow: [{{ports: [{ports}]}}]}}` to the stage for everybody, or `firewall: {{published_ports: below-10000}}` for its own network"
    )))
}

/// Refuses an undecided port of the plan's services, and names each closed port that the plan publishes.
pub fn check(plan: &Plan, actual: &Actual, stage: &Stage) -> Result<()> {
    let steps = plan.steps.iter().filter(|step| step.kind == Kind::Service);
    let steps = steps.filter_map(|step| Some((&step.name, step.spec()?)));
    require_decision(steps.clone().map(|(_, spec)| spec), stage)?;
    for (name, spec) in steps {
        let old = actual.services.get(name).map(|it| closed(&it.spec, stage));
        let old = old.unwrap_or_default();
        for (port, _) in closed(spec, stage).iter().filter(|it| !old.contains(it)) {
            output::say(&format!(
                "note: port {port} of {name} is reachable only from the stage's network; to open it, add `{{ports: [{port}]}}` to `firewall.allow` and run `hive apply --upgrade`"
            ));
        }
    }
    Ok(())
}
