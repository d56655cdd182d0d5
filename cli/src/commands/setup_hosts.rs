//! `hive setup-hosts`: wait until every host is ready and all hives are in one swarm. Nothing is
//! installed: baked hosts bring everything with them.

use std::process::ExitCode;

use hive_operations::Phase;
use hive_operations::invocation::args::Global;
use hive_operations::workflow::phases::{self, Options};
use hive_operations::workflow::setup::{PATIENCE, wait};
use hive_roles::hosts::addons;

use super::phase_options::{Check, HostLimit};
use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(after_help = "Delivers changed seeds to running hosts. \
     Exits with status 0 once all hosts are ready and form one swarm, and 1 on \
     timeout. With -l, only the named hosts must be ready. With -C, checks once and exits with \
     status 1 if anything is missing.")]
pub struct SetupHosts {
    /// Stop waiting after this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = PATIENCE)]
    timeout: u64,
    /// Print the hosts as JSON at the end
    #[arg(long)]
    json: bool,
    /// Deliver seeds even if they revert another checkout's changes or omit a running swarm node
    #[arg(long)]
    overwrite_seeds: bool,
    #[command(flatten)]
    limit: HostLimit,
    #[command(flatten)]
    check: Check,
    /// Apply only these roles: addon, addon2
    #[arg(short = 'T', long, value_name = "STEPS", value_delimiter = ',')]
    tags: Vec<String>,
}

impl SetupHosts {
    /// Runs the phase.
    ///
    /// # Errors
    /// The hosts were not all joined and healthy in time; the error says what was missing last.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        if self
            .tags
            .iter()
            .any(|tag| !addons::ROLES.contains(&tag.as_str()))
        {
            output::warn(
                "-T has no effect for steps other than addon and addon2: they are part of the image",
            );
        }
        let options = Options {
            check: self.check.check,
            limit: self.limit.names,
            tags: self.tags,
            overwrite_seeds: self.overwrite_seeds,
            ..Options::default()
        };
        let (timeout, json) = (self.timeout, self.json);
        phases::run(global, Phase::SetupHosts, options, |context| {
            wait(context, timeout, json)
        })
    }
}
