//! `hive build-infra`: the machines of a stage.

use std::process::ExitCode;

use hive_operations::Phase;
use hive_operations::invocation::args::Global;
use hive_operations::provisioning::{cloud, infrastructure};
use hive_operations::workflow::phases::{self, Context, Options};
use hive_operations::workflow::zones;
use hive_providers::Selection;

use super::phase_options::{Check, HostLimit};
use crate::error::{Result, Usage};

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
    #[arg(short, long)]
    yes: bool,
    /// With -D -l on a cloud, delete a host even if it may have the last current replica of a volume
    #[arg(long, requires = "destroy")]
    discard_replicas: bool,
    /// Create a cloud stage with the current credentials and region, although it was created with others
    #[arg(long, conflicts_with_all = ["halt", "destroy", "check", "takeover"])]
    relocate: bool,
}

impl BuildInfra {
    /// Runs the phase.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let options = Options {
            check: self.check.check,
            destroy: self.destroy,
            halt: self.halt,
            limit: self.limit.names.clone(),
            ..Options::default()
        };
        if self.relocate {
            cloud::relocate(global)?;
        }
        let global = &match self.destroy || self.halt {
            true => global.clone(),
            false => zones::spread(global)?,
        };
        phases::run(global, Phase::BuildInfra, options, |context| {
            self.guard_cloud(context)?;
            match self.takeover {
                true => infrastructure::takeover::run(context),
                false => infrastructure::build_confirmed(context, self.yes),
            }
        })
    }

    fn guard_cloud(&self, context: &Context<'_>) -> Result<()> {
        let (stage, limit) = (context.stage, &self.limit.names);
        if !stage.provider.is_cloud() {
            return match self.relocate || self.discard_replicas {
                true => Err(Usage(
                    "--relocate and --discard-replicas apply only to cloud stages".into(),
                )
                .into()),
                false => Ok(()),
            };
        }
        if self.destroy && !limit.is_empty() && !self.discard_replicas {
            cloud::for_infrastructure(context, false, |cloud| {
                cloud.check_replicas(&Selection::new(stage, limit))
            })?;
        }
        Ok(())
    }
}
