//! `hive top`: CPU and memory by host and service.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::site_status::usage;

use super::status::CLEAR;
use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "CPUS is the number of busy CPUs over five seconds. MEMORY excludes the page cache, and SPARE is what \
    further containers could use. Exits with status 1 if a host is left out."
)]
pub struct Top {
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Refresh every five seconds
    #[arg(short, long)]
    watch: bool,
}

impl Top {
    /// Prints the usage.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        loop {
            let usage = usage::query(&folder.context(), stage)?;
            let clear = if self.watch && output::is_terminal() {
                CLEAR
            } else {
                ""
            };
            match self.json {
                true => output::json("usage", &usage)?,
                false => output::data(&format!("{clear}{}", usage::text(&usage)))?,
            }
            for (host, error) in &usage.errors {
                output::warn(&format!("{host} and its tasks are left out: {error}"));
            }
            if !self.watch {
                return Ok(u8::from(!usage.errors.is_empty()).into());
            }
            std::thread::sleep(usage::INTERVAL);
        }
    }
}
