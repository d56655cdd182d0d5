//! `hive check`: validates the site offline.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::workflow::check;

use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Checks all stages, or the one given with -s: the inventory and its templates, services, roles, \
     ssh keys, network settings, test scripts and hive.lock. Uses no network and changes nothing. Exits with \
     status 1 if there is an error."
)]
pub struct Check {
    /// Exit with status 1 on warnings too
    #[arg(long)]
    strict: bool,
    /// Print the errors and warnings as JSON
    #[arg(long)]
    json: bool,
}

impl Check {
    /// Prints the findings.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let findings = check::site(global)?;
        let errors = findings.iter().filter(|finding| finding.is_error()).count();
        let warnings = findings.len() - errors;
        if self.json {
            output::json("findings", &findings)?;
        } else {
            let text: String = findings
                .iter()
                .map(|finding| format!("{finding}\n"))
                .collect();
            let count =
                |n: usize, noun: &str| format!("{n} {noun}{}", if n == 1 { "" } else { "s" });
            output::data(&format!(
                "{text}{}, {}\n",
                count(errors, "error"),
                count(warnings, "warning")
            ))?;
        }
        Ok(ExitCode::from(u8::from(
            errors > 0 || (self.strict && warnings > 0),
        )))
    }
}
