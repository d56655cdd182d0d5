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
use hive_site::service::https::{CADDYFILE_LABEL, ISSUER, SERVICE};

use crate::error::{Result, Usage};
use crate::site::phase_context::Context;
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

fn caddyfile_of(spec: &ServiceSpec) -> Option<&str> {
    Some(spec.labels.as_ref()?.get(CADDYFILE_LABEL)?)
}

/// What a plan does with a service.
pub(crate) fn action<'p>(plan: &'p Plan, service: &str) -> Option<&'p Action> {
    let mut steps = plan.steps.iter();
    let step = steps.find(|step| step.kind == Kind::Service && step.name == service);
    step.map(|step| &step.action)
}
