//! What all phases share. A phase is a function of a [`Context`]; [`run`] adds the START and END lines, the variable
//! `hive_phase`, and the record of where `hive all` resumes.

use std::process::ExitCode;

use crate::Phase;
use crate::error::Result;
use crate::invocation::args::Global;
use crate::invocation::variables::value::without_password;
pub use crate::site::phase_context::{Context, Options, not_here};
use crate::site::site_folder::SiteFolder;
use crate::workflow::phase_inputs::Inputs;
use crate::{calendar, output};

/// The position of a phase in [`Phase::ALL`].
pub fn index(name: &str) -> Result<usize> {
    Ok(Phase::named(name)? as usize)
}

/// Runs one phase as its command: opens the site, does the work, and remembers how far the stage has come.
///
/// # Errors
/// The site can't be read, or the phase fails; nothing is remembered then.
pub fn run(
    global: &Global,
    name: impl AsRef<str>,
    options: Options,
    work: impl FnOnce(&Context<'_>) -> Result<()>,
) -> Result<ExitCode> {
    let folder = SiteFolder::open(global)?;
    run_in(&folder, global, name, options, work)?;
    Ok(ExitCode::SUCCESS)
}

/// The same for a site that is open already.
pub fn run_in(
    folder: &SiteFolder,
    global: &Global,
    name: impl AsRef<str>,
    options: Options,
    work: impl FnOnce(&Context<'_>) -> Result<()>,
) -> Result<()> {
    let name = Phase::named(name)?;
    let context = Context::for_phase(global, folder, name, options)?;
    // An earlier phase may have created or started the swarm.
    if name as usize > Phase::SetupHosts as usize {
        crate::swarm::claim::complete(&context)?;
    } else {
        crate::swarm::claim::require_not_lost(global)?;
    }
    match output::is_brief() {
        true => output::say(heading(name)),
        false => output::say(&format!(
            "=== PHASE {name} START at {} ===",
            calendar::now()
        )),
    }
    if context.variables.is_true("verbose") {
        for (name, value) in context.variables.injected() {
            output::say(&format!("{name}: {}", without_password(&value)));
        }
    }
    // Addon roles may be edited while they run. The inputs of other phases include files that they generate.
    let current = || Inputs::current(global, folder, name);
    let before = (name == Phase::SetupHosts).then(current);
    if let Err(error) = work(&context) {
        output::say_detail(&format!(
            "=== PHASE {name} FAILED at {} ===",
            calendar::now()
        ));
        return Err(error);
    }
    crate::swarm::history::note(global, format!("phase {name} completed"));
    if context.options.is_whole() {
        context
            .variables
            .save_start_phase(next(name, context.options.destroy).name())?;
        let inputs = match context.options.destroy {
            true => Ok(Inputs::default()),
            false => before.unwrap_or_else(current),
        };
        // The phase has succeeded, so it did not need what cannot be evaluated.
        if let Ok(inputs) = inputs {
            inputs.record(&context.private, name)?;
            if name == Phase::BuildImages {
                super::image_inputs::store(&context)?;
            }
        }
    }
    // A deployment may write hive.lock.
    if matches!(name, Phase::BuildVolumes | Phase::DeployServices) && !context.options.check {
        crate::repository::update_kit(&context);
    }
    output::say_detail(&format!("=== PHASE {name} END at {} ===", calendar::now()));
    Ok(())
}

const fn heading(phase: Phase) -> &'static str {
    match phase {
        Phase::BuildInfra => "Creating machines",
        Phase::SetupHosts => "Setting up hosts",
        Phase::BuildImages => "Building container images",
        Phase::BuildVolumes => "Updating volumes",
        Phase::BuildNetworks => "Updating networks",
        Phase::DeployServices => "Deploying services",
        Phase::InitializeServices => "Initializing services",
    }
}

/// The phase to go on with after this one.
fn next(phase: Phase, destroyed: bool) -> Phase {
    if destroyed { phase } else { phase.next() }
}

/// How to go on from a phase.
pub fn go_on(folder: &SiteFolder, phase: &str) -> String {
    format!(
        "after fixing this, resume with `hive -s {} all -S {phase}`",
        folder.variables.stage()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_phase_follows_the_last_stays() {
        assert_eq!(next(Phase::BuildInfra, false), Phase::SetupHosts);
        assert_eq!(next(Phase::DeployServices, true), Phase::DeployServices);
        assert_eq!(
            next(Phase::InitializeServices, false),
            Phase::InitializeServices
        );
    }
}
