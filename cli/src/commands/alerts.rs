//! `hive alerts`: test the delivery of alerts, and print their conditions for Prometheus.

use std::process::ExitCode;

use anyhow::anyhow;
use hive_operations::invocation::args::Global;
use hive_operations::repository::{Remote, RequestError, alerts};
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workflow::phases::Context;
use hive_repository::request::Request;

use crate::error::{CommandError, Result};
use crate::output;

/// Subcommands.
#[derive(Debug, clap::Subcommand)]
pub enum Alerts {
    /// Deliver hive_alerts to the hosts and send a test message from one
    Test,
    /// Print the alert conditions as a Prometheus rule file
    Rules,
}

impl Alerts {
    /// Runs the subcommand.
    ///
    /// # Errors
    /// No alerts are configured, or the message could not be sent.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        match self {
            Self::Test => test(global)?,
            Self::Rules => output::data(&hive_repository::alerts::prometheus_rules())?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn test(global: &Global) -> Result<()> {
    let folder = SiteFolder::open(global)?;
    let context = Context::outside_phase(global, &folder)?;
    let Some(settings) = alerts::of(&context)? else {
        let error = anyhow!("stage {} sends no alerts", context.stage.name);
        return Err(CommandError::from(error).hint("set hive_alerts in inventory/group_vars/"));
    };
    alerts::deploy(&context, Some(&settings))?;
    for host in alerts::senders(context.stage) {
        match Remote::new(&context.private, host).call(&Request::TestAlerts) {
            Ok(response) => {
                output::say(String::from_utf8_lossy(&response.stderr).trim_end());
                return Ok(());
            }
            Err(error @ RequestError::Failed(..)) => return Err(error.into()),
            // Delivering the settings has warned of it.
            Err(_) => {}
        }
    }
    Err(CommandError::from(anyhow!("no host can send alerts")).hint("see `hive status`"))
}
