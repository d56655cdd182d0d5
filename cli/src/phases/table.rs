//! The phases in the order in which `hive all` runs them.

use super::{Context, Options, go_on, index, infrastructure, run_in};
use crate::args::Global;
use crate::commands::build_networks::BuildNetworks;
use crate::commands::build_volumes::BuildVolumes;
use crate::commands::deploy_services::DeployServices;
use crate::commands::setup_hosts::SetupHosts;
use crate::deployment::waiting::NotStarted;
use crate::error::{Interrupted, Result};
use crate::site_folder::SiteFolder;
use crate::{output, roles};

/// What a phase does when nothing but the stage is said.
pub type Work = fn(&Context<'_>) -> Result<()>;

/// A phase.
#[derive(Debug)]
pub struct Phase {
    /// Its name, which is its command's.
    pub name: &'static str,
    /// What `hive all` does; `None`: this program has no such phase yet.
    pub work: Option<Work>,
}

/// All phases in their order.
pub static TABLE: [Phase; 7] = [
    Phase {
        name: "build-infra",
        work: Some(infrastructure::build),
    },
    Phase {
        name: "setup-hosts",
        work: Some(SetupHosts::phase),
    },
    Phase {
        name: "build-images",
        work: Some(roles::build::phase),
    },
    Phase {
        name: "build-volumes",
        work: Some(BuildVolumes::phase),
    },
    Phase {
        name: "build-networks",
        work: Some(BuildNetworks::phase),
    },
    Phase {
        name: "deploy-services",
        work: Some(DeployServices::phase),
    },
    Phase {
        name: "initialize-services",
        work: Some(roles::initialize::phase),
    },
];

/// Runs all phases from one on; the first that fails ends it.
///
/// # Errors
/// What the phase says, and how to go on.
pub fn run_from(global: &Global, folder: &SiteFolder, first: &str) -> Result<()> {
    for phase in &TABLE[index(first)?..] {
        let Some(work) = phase.work else {
            output::warn(&format!(
                "phase {} is passed over: this version of hive does not have it yet",
                phase.name
            ));
            continue;
        };
        if let Err(error) = run_in(folder, global, phase.name, Options::default(), work) {
            if let Some(NotStarted { failed, .. }) = error.downcast_ref()
                && let Err(also) = initialize_except(global, folder, failed)
            {
                if also.downcast_ref::<Interrupted>().is_some() {
                    return Err(also);
                }
                output::say(also.text().trim_end());
            }
            return Err(error.hint(go_on(folder, phase.name)));
        }
    }
    Ok(())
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
        "initialize-services",
        options,
        roles::initialize::phase,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::variables::definition::PHASES;

    #[test]
    fn the_table_has_the_phases_of_the_variable_in_their_order() {
        let names: Vec<_> = TABLE.iter().map(|phase| phase.name).collect();
        assert_eq!(names, PHASES);
    }
}
