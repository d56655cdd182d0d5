//! Deploys the configuration of the HTTPS proxy and its issuer. `hive_site::service::https` defines both.
//!
//! | File | Content |
//! |---|---|
//! | `checks.rs` | Mistakes that show without running Caddy |
//! | `validation.rs` | Starts Caddy with a new configuration before any service changes |
//! | `running.rs` | Passes the configuration to running tasks, and waits for certificates |
//! | `container.rs` | Commands in a container |

pub(crate) mod checks;
mod container;
mod running;
mod validation;

use bollard::models::ServiceSpec;
use hive_deploy::plan::{Action, Kind, Plan};
use hive_site::service::https::{CADDYFILE_LABEL, DOMAIN_LABEL, ISSUER, SERVICE, upstream_port};
use hive_site::service::model::Services;

use crate::error::{CommandError, Result, Usage};
use crate::output;
use crate::site::phase_context::Context;
use crate::workloads::deployment::connected::Connected;
use crate::workloads::deployment::waiting::NotStarted;
use crate::workloads::desired::{self, Purpose};
pub(crate) use running::Proxy;
pub(crate) use validation::validate;

/// The generated Caddyfile of the proxy or the issuer, with the values of secrets hidden.
pub fn caddyfile(context: &Context<'_>, of_issuer: bool) -> Result<String> {
    let (reading, ..) = desired::reading(context, Purpose::WithoutContents)?;
    let (name, cause) = match of_issuer {
        true => (
            ISSUER,
            "no service has a `domain`, or `certificates` is `secret`",
        ),
        false => (SERVICE, "no service has a `domain`"),
    };
    let service = reading.services.services.get(name);
    let text = service.and_then(|service| service.labels.get(CADDYFILE_LABEL));
    let text = text.ok_or_else(|| {
        Usage(format!(
            "stage {} has no {name}: {cause}",
            context.stage.name
        ))
    })?;
    Ok(hive_site::redact::values(text))
}

/// Returns the `error` of a deployment. If only some services failed, it first loads the routes for the others.
pub(crate) async fn load_despite(
    connected: &mut Connected<'_>,
    plan: &Plan,
    error: CommandError,
) -> CommandError {
    if error.downcast_ref::<NotStarted>().is_some()
        && let Err(also) = Proxy::load(connected, plan, false).await
    {
        output::say(also.text().trim_end());
    }
    error
}

/// The port behind each route that the plan adds or changes, or whose service it changes.
pub(crate) fn route_notes(plan: &Plan, services: &Services) -> Vec<String> {
    let label = |service: &str, name: &str| services.services.get(service)?.labels.get(name);
    let path = format!("labels.{CADDYFILE_LABEL}");
    let previous = match action(plan, SERVICE) {
        Some(Action::Update { changes, .. }) => changes.iter().find(|change| change.path == path),
        _ => None,
    };
    let (previous, touched) = (
        previous.and_then(|change| change.old.as_ref()),
        plan.touched_services(),
    );
    let note = |name: &String| {
        let port = upstream_port(label(SERVICE, CADDYFILE_LABEL)?, name)?;
        let has_moved = previous.is_some_and(|text| upstream_port(text, name) != Some(port));
        let routes = label(name, DOMAIN_LABEL).filter(|_| has_moved || touched.contains(name))?;
        Some(format!(
            "the proxy forwards {} to port {port} of service {name}",
            routes.replace(' ', ", ")
        ))
    };
    services.services.keys().filter_map(note).collect()
}

fn caddyfile_of(spec: &ServiceSpec) -> Option<&str> {
    Some(spec.labels.as_ref()?.get(CADDYFILE_LABEL)?)
}

/// What a plan does with a service.
pub(crate) fn action<'p>(plan: &'p Plan, service: &str) -> Option<&'p Action> {
    let mut steps = plan.steps.iter();
    let step = steps.find(|step| step.kind == Kind::Service && step.name == service);
    step.map(|step| &step.action)
}
