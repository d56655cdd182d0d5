//! `hive retire`: removes a host from its stage.

use std::process::ExitCode;
use std::time::Duration;

use hive_operations::invocation::args::Global;
use hive_operations::site::names;
use hive_operations::workflow::retire;

use crate::error::Result;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Drains the host, moves its replicas, adds it to `retired_hosts` in the inventory, powers it \
     off, removes it from the swarm and delivers new seeds. The other hosts keep their names and addresses. \
     The host may already be off. After an interruption, the same command continues."
)]
pub struct Retire {
    /// Host to retire
    #[arg(value_name = "HOST", add = names::hosts())]
    host: String,
    /// Check and show the steps without changing anything
    #[arg(short = 'C', long)]
    plan: bool,
    /// Stop waiting if no resync advances for this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
    timeout: u32,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

impl Retire {
    /// Retires the host.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let request = retire::Request {
            host: &self.host,
            timeout: Duration::from_secs(self.timeout.into()),
            check: self.plan,
            yes: self.yes,
        };
        retire::run(global, request)?;
        Ok(ExitCode::SUCCESS)
    }
}
