//! `hive build-images`: container images that roles build.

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
    after_help = "Images whose inputs are unchanged are skipped. Roles need Ansible and the Docker CLI on this machine."
)]
pub struct BuildImages {
    #[command(flatten)]
    limit: ServiceLimit,
    #[command(flatten)]
    check: Check,
    /// Pull base images and rerun roles and Dockerfiles even if nothing changed
    #[arg(long)]
    force: bool,
}

impl BuildImages {
    /// Runs the phase.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let options = Options {
            check: self.check.check,
            limit: self.limit.names,
            ..Options::default()
        };
        phases::run(global, Phase::BuildImages, options, |context| {
            roles::build::run(context, self.force)
        })
    }
}
