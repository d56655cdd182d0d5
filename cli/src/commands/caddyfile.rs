//! `hive caddyfile`: the generated configuration of the HTTPS proxy.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::site::phase_context::Context;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workloads::https;

use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The line numbers in Caddy's errors refer to this output. No host is contacted."
)]
pub struct Caddyfile {
    /// Print the configuration of the service that gets the certificates
    #[arg(long)]
    issuer: bool,
}

impl Caddyfile {
    /// Prints it.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        output::data(&https::caddyfile(&context, self.issuer)?)?;
        Ok(ExitCode::SUCCESS)
    }
}
