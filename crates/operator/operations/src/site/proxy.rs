//! Reads the stage's proxy settings.

use std::collections::BTreeMap;

use anyhow::anyhow;
use hive_roles::proxy::{Proxy, Standing};
use hive_roles::tunnel::Tunnels;
use hive_site::Evaluation;
use serde_json::Value;

use crate::error::Result;
use crate::site::hive_variables::Variables;
use crate::site::phase_context::Context;
use crate::site::{outside, service_names};
use crate::ssh_files;

/// The stage's proxy, if it has one.
pub fn of(context: &Context<'_>, evaluation: &Evaluation) -> Result<Option<Proxy>> {
    let variables = Variables::new(context, evaluation);
    let standing = match variables.value("hive_proxy")? {
        None => None,
        Some(Value::Object(entries)) => Some(Standing::try_from(BTreeMap::from_iter(entries))?),
        Some(_) => {
            let error = anyhow!(
                "the variable `hive_proxy` must map HTTP_PROXY, HTTPS_PROXY and NO_PROXY, each optional, to strings"
            );
            return Err(error.into());
        }
    };
    let forwarded = variables.text("hive_http_proxy")?;
    let port = variables.port("hive_http_proxy_port")?.unwrap_or(3128);
    Ok(Proxy::new(
        context.stage,
        &standing.unwrap_or_default(),
        forwarded.as_deref(),
        port,
    )?)
}

/// The proxy variables of every service.
pub fn for_services(
    context: &Context<'_>,
    evaluation: &Evaluation,
) -> Result<BTreeMap<String, String>> {
    let first = context
        .stage
        .hosts()
        .iter()
        .find(|host| host.is_first_hive());
    let (Some(proxy), Some(first)) = (of(context, evaluation)?, first) else {
        return Ok(BTreeMap::new());
    };
    let services = service_names::of_stage(&context.folder.site, context.stage.name)?;
    let names: Vec<String> = services.into_iter().map(|service| service.name).collect();
    Ok(proxy.environment(first.private_ip, &names))
}

/// Forwards the operator's proxy to the hosts while the result lives, if `http_proxy` is set.
pub fn forward(context: &Context<'_>) -> Result<Option<Tunnels>> {
    if context.options.check || context.options.destroy {
        return Ok(None);
    }
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let Some(forward) = of(context, &evaluation)?.and_then(|proxy| proxy.forward) else {
        return Ok(None);
    };
    let known = ssh_files::hosts(&context.private)?;
    let hosts: Vec<_> = context
        .stage
        .hosts()
        .iter()
        .filter(|host| known.contains(&host.name))
        .collect();
    Ok(Some(Tunnels::open(
        &ssh_files::config_file(&context.private),
        &hosts,
        &forward,
    )?))
}
