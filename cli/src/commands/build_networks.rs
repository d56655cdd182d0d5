//! `hive build-networks`: the networks of the services.

use std::process::ExitCode;

use hive_operations::Phase;
use hive_operations::invocation::args::Global;
use hive_operations::workflow::phases::{self, Options};
use hive_operations::workloads::deployment::networks;

use super::phase_options::NetworkLimit;
use crate::error::Result;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Docker cannot modify a network. A network that differs from the inventory is \
     recreated if it is unused. Otherwise the command lists the services that use it, changes \
     nothing and exits with status 1."
)]
pub struct BuildNetworks {
    #[command(flatten)]
    limit: NetworkLimit,
    /// Show the plan without applying it
    #[arg(short = 'C', long, visible_alias = "check-mode", alias = "check_mode")]
    plan: bool,
    /// Print the plan as JSON
    #[arg(long)]
    json: bool,
}

impl BuildNetworks {
    /// Runs the phase.
    ///
    /// # Errors
    /// The inventory has mistakes, or a network is in use and would have to change.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let options = Options::new(self.plan, false, self.limit.names);
        let json = self.json;
        phases::run(global, Phase::BuildNetworks, options, |context| {
            networks::build(context, json)
        })
    }
}
