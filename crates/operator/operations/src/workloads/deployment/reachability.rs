//! Reports services that clients could not reach.

use hive_deploy::desired::DesiredService;
use hive_deploy::reachability;

use crate::error::{Result, Usage};
use crate::output;
use crate::site::phase_context::Context;

/// Checks the services selected by `--limit`, and prints the warnings.
pub fn check(services: &[DesiredService], context: &Context<'_>) -> Result<()> {
    let limit = &context.options.limit;
    for service in services
        .iter()
        .filter(|service| limit.is_empty() || limit.contains(&service.name))
    {
        for warning in reachability::check(service, context.stage).map_err(Usage)? {
            output::warn(&warning);
        }
    }
    Ok(())
}
