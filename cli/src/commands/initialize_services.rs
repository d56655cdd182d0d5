//! `hive initialize-services`: roles inside running services.

use std::process::ExitCode;

use hive_operations::Phase;
use hive_operations::invocation::args::Global;
use hive_operations::workflow::phases::{self, Options};
use hive_operations::workloads::roles;

use super::phase_options::{Check, ServiceLimit};
use crate::error::Result;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Applies initialize_roles in the first running task of each service. Needs Ansible and the Docker CLI on this machine."
)]
pub struct InitializeServices {
    #[command(flatten)]
    limit: ServiceLimit,
    #[command(flatten)]
    check: Check,
}

impl InitializeServices {
    /// Runs the phase.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let options = Options {
            check: self.check.check,
            limit: self.limit.names,
            ..Options::default()
        };
        phases::run(
            global,
            Phase::InitializeServices,
            options,
            roles::initialize::phase,
        )
    }
}
