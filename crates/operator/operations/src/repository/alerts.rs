//! Delivers `hive_alerts` to the hosts that may send alerts.

use hive_inventory::seed::Member;
use hive_repository::alerts::Settings;
use hive_repository::request::Request;
use hive_site::{Host, Stage};

use super::{RequestError, call_each};
use crate::error::Result;
use crate::site::hive_variables::Variables;
use crate::site::outside;
use crate::site::phase_context::Context;
use crate::{context_folder, output};

/// In the context directory; exists once hosts have settings, so that removing the variable reaches them.
/// It holds their digest once all hosts have accepted them.
const MARKER: &str = "alerts_configured";

/// Reads and validates the settings without contacting a host.
pub fn of(context: &Context<'_>) -> Result<Option<Settings>> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    read(&Variables::new(context, &evaluation))
}

pub(super) fn read(variables: &Variables<'_>) -> Result<Option<Settings>> {
    super::mapping::read(variables, "hive_alerts", Settings::from_variable)
}

/// The managers and the repository host.
pub fn senders(stage: &Stage) -> impl Iterator<Item = &Host> {
    let may_send = |host: &&Host| host.member() == Some(Member::Manager) || host.is_repository();
    stage.hosts().iter().filter(may_send)
}

/// Services must remain deployable while a host is down, so a failure is only a warning.
pub fn deploy(context: &Context<'_>, settings: Option<&Settings>) -> Result<()> {
    let marker = context.private.path(MARKER);
    if settings.is_none() && !marker.exists() {
        return Ok(());
    }
    context_folder::write(&marker, 0o600, b"")?;
    let request = Request::configure_alerts(settings.cloned());
    let outcomes = call_each(&context.private, senders(context.stage), &request);
    let mut errors: Vec<RequestError> = outcomes.into_iter().filter_map(Result::err).collect();
    errors.retain(|error| settings.is_some() || !error.is_unsupported());
    for error in &errors {
        output::warn(&format!("hive_alerts was not delivered: {error}"));
    }
    if settings.is_none() && errors.is_empty() {
        std::fs::remove_file(marker)?;
    } else if errors.is_empty() {
        context_folder::write(&marker, 0o600, &digest(settings)?)?;
    }
    Ok(())
}

/// Whether all hosts have accepted these settings.
pub(super) fn is_delivered(context: &Context<'_>, settings: Option<&Settings>) -> Result<bool> {
    let delivered = std::fs::read(context.private.path(MARKER)).ok();
    Ok(delivered == settings.map(|_| digest(settings)).transpose()?)
}

fn digest(settings: Option<&Settings>) -> Result<Vec<u8>> {
    let digest = ring::digest::digest(&ring::digest::SHA256, &serde_json::to_vec(&settings)?);
    Ok(digest.as_ref().to_vec())
}
