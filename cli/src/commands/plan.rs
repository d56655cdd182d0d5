//! `hive plan`: shows how the running stage differs from the site.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::workflow::{plan, zones};
use hive_operations::workloads::checkpoints::Waiver;
use hive_operations::workloads::deployment::reveal::Reveal;

use crate::error::Result;
use crate::output;

/// The exit status if the stage differs, as for `hive lock --outdated`.
const DIFFERS: u8 = 100;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Compares machines, the host image, seeds, host settings, container images, volumes, networks, \
     backup settings and services. Changes nothing, and pulls no images. Exits with status 0 if the stage matches \
     the site, 100 if it differs, and 1 on an error or a problem such as an unreachable host."
)]
pub struct Plan {
    /// List services, secrets and configs that are no longer in the inventory as removals
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    reveal: Reveal,
    #[command(flatten)]
    snapshot: Waiver,
    /// Print the plan as JSON
    #[arg(long)]
    json: bool,
}

impl Plan {
    /// Prints the plan.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let options = plan::Options {
            prune: self.prune,
            upgrade: false,
            reveal: self.reveal,
            snapshot: self.snapshot,
        };
        let plan = plan::Plan::create(&zones::for_plan(global)?, options)?;
        match self.json {
            true => output::json("plan", &plan)?,
            false => output::data(&plan.to_string())?,
        }
        Ok(match (plan.problems.is_empty(), plan.changes.is_empty()) {
            (false, _) => ExitCode::FAILURE,
            (true, false) => ExitCode::from(DIFFERS),
            (true, true) => ExitCode::SUCCESS,
        })
    }
}
