//! `hive deploy`: releases new image tags.

use std::process::ExitCode;

use hive_access::release::Target;
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workflow::phases::Context;
use hive_operations::workloads::checkpoints::Waiver;
use hive_operations::workloads::deployment::waiting::PATIENCE;
use hive_operations::workloads::release;

use crate::error::Result;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Runs the services' `pre_deploy` jobs, changes nothing but the tags, and waits for the tasks. Exits with \
     status 1 if a job fails, or if an update is rolled back, pauses or times out. \
     `hive apply` restores the inventory's tag unless `keep_running_tag` lists the service."
)]
pub struct Deploy {
    /// A service and its new tag, optionally followed by @sha256:DIGEST
    #[arg(required = true, value_name = "SERVICE=TAG")]
    targets: Vec<Target>,
    #[command(flatten)]
    snapshot: Waiver,
    /// Stop waiting for the tasks after this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = PATIENCE)]
    timeout: u64,
}

impl Deploy {
    /// Updates the services.
    pub fn run(self, global: &Global, lock_timeout: u64) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        release::deploy(
            &context,
            self.targets,
            self.snapshot,
            self.timeout,
            lock_timeout,
        )?;
        Ok(ExitCode::SUCCESS)
    }
}
