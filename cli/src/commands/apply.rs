//! `hive apply`: makes the running stage match the site.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::swarm::cluster::session;
use hive_operations::workflow::plan::{self, Plan};
use hive_operations::workflow::{apply, zones};
use hive_operations::workloads::checkpoints::Waiver;
use hive_operations::workloads::deployment::reveal::Reveal;
use hive_operations::workloads::deployment::waiting::PATIENCE;

use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Shows the same plan as `hive plan`, asks, and runs the phases that it needs, starting from an \
     empty stage or any later state. If another change turns out to be needed, it asks again, or stops with --yes. \
     Services get the images that hive.lock pins. Only services that it creates are initialized. It deletes no volume or \
     machine, and reboots no host without --upgrade. After an interruption or a failure, run it again. \
     On a terminal, the settings of new objects and the details of each phase are shown only with -v."
)]
pub struct Apply {
    /// Also bake the host image and install it, rebooting one host at a time
    #[arg(long)]
    upgrade: bool,
    /// Remove services, secrets and configs that are no longer in the inventory; volumes and networks are kept
    #[arg(long)]
    prune: bool,
    /// Stop waiting for services after this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = PATIENCE)]
    timeout: u64,
    #[command(flatten)]
    reveal: Reveal,
    #[command(flatten)]
    snapshot: Waiver,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// With --yes, also apply updates that undo a rollback, a release or an image that hive.lock does not know
    #[arg(long)]
    allow_revert: bool,
}

impl Apply {
    /// Plans, asks and applies.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        session::exit_on_signal_between_parts("interrupted; run the command again to finish")?;
        let options = plan::Options {
            prune: self.prune,
            upgrade: self.upgrade,
            reveal: self.reveal,
            snapshot: self.snapshot,
        };
        let is_brief = output::is_terminal() && output::is_watched() && !global.verbose;
        if is_brief {
            output::make_brief();
        }
        let global = &zones::for_plan(global)?;
        let folder = SiteFolder::open(global)?;
        let plan = Plan::create(global, options)?;
        output::data(&if is_brief {
            plan.brief()
        } else {
            plan.to_string()
        })?;
        let run = apply::Apply {
            snapshot: self.snapshot,
            global,
            folder: &folder,
            plan: &plan,
            prune: self.prune,
            timeout: self.timeout,
            upgrade: self.upgrade,
        };
        run.ask_and_run(self.yes, self.allow_revert)?;
        if is_brief {
            output::data(&plan.outcome(self.upgrade))?;
        }
        Ok(ExitCode::SUCCESS)
    }
}
