//! `hive deploy-services`: the services as the inventory wants them: plan, show, apply, wait.

use std::process::ExitCode;

use hive_operations::Phase;
use hive_operations::invocation::args::Global;
use hive_operations::workflow::phases::{self, Options};
use hive_operations::workloads::checkpoints::Waiver;
use hive_operations::workloads::deployment::reveal::Reveal;
use hive_operations::workloads::deployment::sequence;
use hive_operations::workloads::deployment::services::{How, deploy, deploy_locked};
use hive_operations::workloads::deployment::waiting::Waiting;

use super::phase_options::ServiceLimit;
use crate::error::Result;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The plan is printed, then applied. Running services get the newest image of their tag, \
     which is recorded in hive.lock. Missing networks and driver volumes are \
     created; use build-networks and build-volumes for existing ones and for mirrored volumes. \
     Exits with status 1 on a conflict or if a service fails to start."
)]
pub struct DeployServices {
    #[command(flatten)]
    limit: ServiceLimit,
    /// Show the plan without applying it
    #[arg(short = 'C', long, visible_alias = "check-mode", alias = "check_mode")]
    plan: bool,
    /// Remove the services, their secrets and configs
    #[arg(short = 'D', long)]
    destroy: bool,
    /// Deploy the images that hive.lock pins, instead of the newest ones of their tags
    #[arg(long, conflicts_with = "destroy")]
    locked: bool,
    #[command(flatten)]
    waiting: Waiting,
    #[command(flatten)]
    reveal: Reveal,
    #[command(flatten)]
    snapshot: Waiver,
    /// Print the plan and the result as JSON
    #[arg(long)]
    json: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

impl DeployServices {
    /// Runs the phase.
    ///
    /// # Errors
    /// The inventory has mistakes, something is in the way, or a service does not come to run.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let options = Options::new(self.plan, self.destroy, self.limit.names);
        let how = How {
            options: sequence::Options {
                waiting: self.waiting,
                reveal: self.reveal,
                snapshot: self.snapshot,
                json: self.json,
                yes: self.yes,
            },
            ..How::default()
        };
        phases::run(
            global,
            Phase::DeployServices,
            options,
            |context| match self.locked {
                true => deploy_locked(context, &how),
                false => deploy(context, &how),
            },
        )
    }
}
