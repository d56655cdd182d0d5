//! `hive all`: every phase, from where the stage has come to.

use std::process::ExitCode;

use clap::builder::PossibleValuesParser;
use hive_operations::invocation::args::Global;
use hive_operations::invocation::variables::Source;
use hive_operations::invocation::variables::definition::PHASES;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workflow::{sequence, zones};
use hive_operations::workloads::checkpoints::Waiver;
use hive_operations::workloads::deployment::waiting::PATIENCE;

use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Phases: build-infra, setup-hosts, build-images, build-volumes, build-networks, \
     deploy-services, initialize-services. The run stops at the first failure, but if some \
     services fail to start, the others are still initialized. Progress is \
     stored in the stage's start_phase variable, which advances only after a complete phase (not \
     with -C, -H, -l or -T). The site is checked first. Without -S, the command fails if it would skip a phase \
     whose inputs changed. `hive apply` runs exactly the phases that an edit needs."
)]
pub struct All {
    /// Start at this phase [default: where the last run stopped]
    #[arg(short = 'S', long, alias = "start_phase", value_name = "PHASE", value_parser = PossibleValuesParser::new(PHASES))]
    start_phase: Option<String>,
    #[command(flatten)]
    snapshot: Waiver,
    /// Stop waiting for services after this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = PATIENCE)]
    timeout: u64,
}

impl All {
    /// Runs the phases.
    ///
    /// # Errors
    /// What the first phase that fails says, and how to go on.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let global = &zones::for_sequence(global, self.start_phase.as_deref())?;
        let folder = SiteFolder::open(global)?;
        let kept = folder.variables.get("start_phase");
        let first = match (&self.start_phase, kept) {
            (Some(named), _) => named.clone(),
            (None, Some(kept)) => {
                let phase = kept.value.as_str().unwrap_or(PHASES[0]).to_owned();
                if kept.source != Source::Default {
                    output::say(&format!(
                        "Stage {} resumes at {phase}; `hive all -S {}` starts over. `hive apply` applies edits.",
                        folder.variables.stage(),
                        PHASES[0]
                    ));
                }
                phase
            }
            (None, None) => PHASES[0].to_owned(),
        };
        let named = self.start_phase.is_some();
        sequence::run_from(
            global,
            &folder,
            (&first, named),
            self.timeout,
            self.snapshot,
        )?;
        Ok(ExitCode::SUCCESS)
    }
}
