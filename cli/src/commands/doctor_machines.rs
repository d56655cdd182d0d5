//! `hive doctor hardware` and `hive doctor failover`: tests of a stage's real machines.

use std::fmt::Display;
use std::process::ExitCode;

use hive_operations::doctor::{failover, hardware};
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::swarm::cluster::session;
use hive_operations::workflow::phases::Context;
use serde::Serialize;

use crate::error::Result;
use crate::output;

/// Arguments of `hive doctor hardware`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Writes about 2 MB to each disk and loads each link for 2 seconds. Exits with status 1 if something is \
     broken or cannot be measured. Warnings do not change the exit status."
)]
pub struct Hardware {
    /// Print the measurements as JSON
    #[arg(long)]
    json: bool,
}

/// Arguments of `hive doctor failover`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "This interrupts the stage's services. It refuses a degraded stage, and waits for a full recovery after \
     each host. The report has no names or addresses. Exits with status 1 if a write is lost or the stage does not recover."
)]
pub struct Failover {
    #[command(flatten)]
    options: failover::Options,
    /// Only remove the scratch volume and writer that a killed run has left
    #[arg(long, conflicts_with_all = ["pull_plug", "json"])]
    clean: bool,
    /// Print the report as JSON
    #[arg(long)]
    json: bool,
}

fn print(json: bool, key: &str, report: &(impl Display + Serialize)) -> Result<()> {
    match json {
        true => output::json(key, report),
        false => output::data(&report.to_string()),
    }
}

impl Hardware {
    /// Measures the hosts.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        session::run(async {
            let report = hardware::examine(&context).await;
            print(self.json, "hardware", &report)?;
            Ok(ExitCode::from(u8::from(report.has_errors())))
        })
    }
}

impl Failover {
    /// Runs the rehearsal.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        match self.clean {
            true => failover::clean(&context, &self.options)?,
            false => failover::rehearse(&context, &self.options, |report| {
                print(self.json, "failover", report)
            })?,
        }
        Ok(ExitCode::SUCCESS)
    }
}
