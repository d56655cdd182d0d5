//! `hive build-infra`: the machines of a stage.

use std::process::ExitCode;

use super::phase_options::{Check, HostLimit};
use crate::args::Global;
use crate::error::Result;
use crate::phases::{self, Options, infrastructure};

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "On qemu this starts the VMs, like `hive run`. On aws and gcp it publishes the image and creates the network, \
    firewall, addresses and instances. Run it again to complete an interrupted run, to start halted hosts, or after changing \
    published ports. -D deletes only what hive created."
)]
pub struct BuildInfra {
    #[command(flatten)]
    limit: HostLimit,
    #[command(flatten)]
    check: Check,
    /// Power off the machines
    #[arg(short = 'H', long, conflicts_with = "destroy")]
    halt: bool,
    /// Delete the machines
    #[arg(short = 'D', long)]
    destroy: bool,
    /// Delete without asking for confirmation
    #[arg(long, requires = "destroy")]
    yes: bool,
}

impl BuildInfra {
    /// Runs the phase.
    ///
    /// # Errors
    /// What the phase says.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let options = Options {
            check: self.check.check,
            destroy: self.destroy,
            halt: self.halt,
            limit: self.limit.names,
            ..Options::default()
        };
        phases::run(global, "build-infra", options, |context| {
            infrastructure::build_confirmed(context, self.yes)
        })
    }
}
