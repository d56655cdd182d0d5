//! `hive audit`: list the known vulnerabilities of a stage's images.

use std::process::ExitCode;

use anyhow::anyhow;
use hive_operations::invocation::args::Global;
use hive_operations::provisioning::audit;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workflow::phases::Context;

use crate::error::Result;
use crate::output;

/// As with `hive lock --outdated`.
const FINDINGS: u8 = 100;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Covers Debian's packages in the running and the locked host image, and in container \
     images that are built from hive.lock. Other images are not covered. Exits with status 100 if \
     there are findings that audit-ignore.yml does not list, and with 1 if the audit is incomplete."
)]
pub struct Audit {
    #[command(flatten)]
    options: audit::Options,
    /// Print the report as JSON
    #[arg(long)]
    json: bool,
}

impl Audit {
    /// Prints the report.
    ///
    /// # Errors
    /// The data is missing or old, or a host does not respond.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let report = audit::run(&Context::outside_phase(global, &folder)?, &self.options)?;
        for audit::Ignore { id, until, .. } in &report.expired {
            let file = audit::IGNORE_FILE;
            output::warn(&format!("the entry for {id} in {file} expired on {until}"));
        }
        match self.json {
            true => output::json("audit", &report)?,
            false => output::data(&report.to_string())?,
        }
        if !report.errors.is_empty() {
            return Err(anyhow!(report.errors.join("\n")).into());
        }
        Ok(match report.findings.is_empty() {
            true => ExitCode::SUCCESS,
            false => ExitCode::from(FINDINGS),
        })
    }
}
