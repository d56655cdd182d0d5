//! `hive upgrade`: installs the baked image on running hosts, or returns to their previous one.

use std::process::ExitCode;

use hive_operations::hosts::upgrade::image::{self, BOOT_TIMEOUT};
use hive_operations::hosts::upgrade::rollout::Options;
use hive_operations::invocation::args::Global;

use crate::error::Result;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Run `hive bake` first. The image is staged on all hosts, which then restart one at a \
     time. A host whose new image fails returns to its previous one, and the rollout stops with \
     status 1. After an interruption, run the same command again."
)]
pub struct Upgrade {
    #[command(flatten)]
    options: Options,
    /// Return the hosts that run the newest image, or those named with -l, to their previous one
    #[arg(long)]
    rollback: bool,
    /// Allow another major version of Docker; --yes does not imply this
    #[arg(long, conflicts_with = "rollback")]
    allow_docker_upgrade: bool,
    /// Fall back if a host has not rejoined the swarm this long after its kernel starts
    #[arg(long, value_name = "SECONDS", default_value_t = BOOT_TIMEOUT, value_parser = clap::value_parser!(u64).range(30..=86400))]
    boot_timeout: u64,
}

impl Upgrade {
    /// Upgrades or rolls back.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        image::run_with(
            global,
            &self.options,
            self.rollback,
            self.boot_timeout,
            self.allow_docker_upgrade,
        )?;
        Ok(ExitCode::SUCCESS)
    }
}
