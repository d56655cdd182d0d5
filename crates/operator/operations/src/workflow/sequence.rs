//! Runs the phases in order, for `hive all`.

use anyhow::anyhow;

use crate::Phase;
use crate::error::{CommandError, Interrupted, Result};
use crate::invocation::args::Global;
use crate::output;
use crate::provisioning::infrastructure;
use crate::site::site_folder::SiteFolder;
use crate::storage::volumes;
use crate::workflow::phase_inputs::Inputs;
use crate::workflow::phases::{Context, Options, go_on, index, run_in};
use crate::workflow::{check, setup};
use crate::workloads::checkpoints::Waiver;
use crate::workloads::deployment::waiting::NotStarted;
use crate::workloads::deployment::{networks, services};
use crate::workloads::roles;

/// Runs the phases from `first` on, until one fails. Services get `timeout` seconds to start. Unless the operator has
/// `named` that phase, it refuses to skip an edit.
pub fn run_from(
    global: &Global,
    folder: &SiteFolder,
    (first, named): (&str, bool),
    timeout: u64,
    snapshot: Waiver,
) -> Result<()> {
    let (skipped, remaining) = Phase::ALL.split_at(index(first)?);
    check::require(global, first)?;
    let changes = changes(global, folder, skipped);
    if let Some((earliest, _)) = changes.first().filter(|_| !named) {
        let lines = changes
            .iter()
            .map(|(phase, parts)| format!("{phase} ({parts})"));
        let error = anyhow!(
            "resuming at {first} would skip phases whose inputs changed: {}; nothing was changed",
            Vec::from_iter(lines).join(", ")
        );
        return Err(CommandError::from(error).hint(format!(
            "run `hive -s {0} apply` or `hive -s {0} all -S {earliest}`; to skip them, add `-S {first}`",
            folder.variables.stage()
        )));
    }
    for (phase, parts) in changes {
        output::warn(&format!(
            "skipping {phase}, although its inputs changed ({parts})"
        ));
    }
    for &phase in remaining {
        let work = |context: &Context<'_>| match phase {
            Phase::BuildInfra => infrastructure::build(context),
            Phase::SetupHosts => setup::phase(context),
            Phase::BuildImages => roles::build::phase(context),
            Phase::BuildVolumes => volumes::phase(context),
            Phase::BuildNetworks => networks::build(context, false),
            Phase::DeployServices => {
                let mut how = services::How::default();
                how.options.waiting.timeout = timeout;
                how.options.snapshot = snapshot;
                services::deploy(context, &how)
            }
            Phase::InitializeServices => roles::initialize::phase(context),
        };
        if let Err(error) = run_in(folder, global, phase, Options::default(), work) {
            initialize_started(&error, |failed| initialize_except(global, folder, failed))?;
            return Err(error.hint(go_on(folder, phase.name())));
        }
    }
    Ok(())
}

/// If `error` is that some services did not start, calls `initialize` with their names, so that it initializes the
/// others. Its own failure is only printed, unless it was interrupted.
pub(super) fn initialize_started(
    error: &CommandError,
    initialize: impl FnOnce(&[String]) -> Result<()>,
) -> Result<()> {
    if let Some(NotStarted { failed, .. }) = error.downcast_ref()
        && let Err(also) = initialize(failed)
    {
        if also.downcast_ref::<Interrupted>().is_some() {
            return Err(also);
        }
        output::say(also.text().trim_end());
    }
    Ok(())
}

/// The phases whose inputs changed since they last ran, each with the changed parts.
fn changes(global: &Global, folder: &SiteFolder, phases: &[Phase]) -> Vec<(Phase, String)> {
    let change = |&phase: &Phase| {
        let old = Inputs::recorded(&folder.context(), phase)?;
        let parts = match Inputs::current(global, folder, phase) {
            Ok(new) => new.changed_since(&old).join(", "),
            Err(_) => "they now have errors; see `hive check`".to_owned(),
        };
        (!parts.is_empty()).then_some((phase, parts))
    };
    phases.iter().filter_map(change).collect()
}

/// Initializes the services that run. The run is limited, so the stage still resumes at `deploy-services`.
fn initialize_except(global: &Global, folder: &SiteFolder, failed: &[String]) -> Result<()> {
    let context = Context::outside_phase(global, folder)?;
    let services = roles::initialize::services(&context)?.into_iter();
    let mut limit: Vec<String> = services.map(|service| service.name).collect();
    limit.retain(|name| !failed.contains(name));
    if limit.is_empty() {
        return Ok(());
    }
    let options = Options {
        limit,
        ..Options::default()
    };
    run_in(
        folder,
        global,
        Phase::InitializeServices,
        options,
        roles::initialize::phase,
    )
}
