//! `hive build-infra`: the machines of a stage.

use std::process::ExitCode;

use super::phase_options::{Check, HostLimit};
use crate::args::Global;
use crate::error::Result;
use crate::infrastructure;
use crate::phases::{self, Options};

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "On qemu and vagrant this starts local VMs, like `hive run`. On kickstart it writes install media. \
    On prepared it changes nothing without --takeover. On a cloud it publishes the image and creates the network, \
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
    /// Erase the running Linux systems of a prepared stage and install hive over ssh; asks for each host's name
    #[arg(long, conflicts_with_all = ["halt", "destroy", "yes"])]
    takeover: bool,
    /// Delete the machines, or erase the drive in `iso_dest`, without asking for confirmation
    #[arg(long)]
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
            match self.takeover {
                true => infrastructure::takeover::run(context),
                false => infrastructure::build_confirmed(context, self.yes),
            }
        })
    }
}
