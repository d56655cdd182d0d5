//! `hive operators`: the people and pipelines of a stage.

use std::process::ExitCode;

use hive_access::operators::{Operator, Role, can_decrypt};
use hive_operations::access::operators;
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workflow::phases::Context;

use crate::error::Result;
use crate::output;

/// The subcommands.
#[derive(Debug, clap::Subcommand)]
pub enum Operators {
    /// Show the operators in the inventory
    #[command(visible_alias = "ls")]
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Make the hosts and the committed keys follow `operators`
    #[command(
        after_help = "The first run converts the stage. No host reboots. That run, and the removal of an administrator, \
        rotate the stage's keys, which needs all hosts and an administrator who stays. Commit operators/STAGE.json \
        afterwards. After an interruption, any administrator continues with the same command."
    )]
    Sync(operators::Options),
}

impl Operators {
    /// Runs the subcommand.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        let all = &context.stage.operators;
        match self {
            Self::List { json: true } => output::json("operators", all)?,
            Self::List { json: false } => {
                let rows = Vec::from_iter(all.iter().map(row));
                output::data(&output::table(
                    &["NAME", "ROLE", "KEYS", "DECRYPTS", "SERVICES"],
                    &rows,
                ))?;
                if let Some(warning) = operators::single_key(all) {
                    output::warn(&warning);
                }
            }
            Self::Sync(options) => operators::sync_with(&context, &options)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn row(operator: &Operator) -> Vec<String> {
    let decrypts = operator.role == Role::Admin && operator.keys.iter().any(|key| can_decrypt(key));
    vec![
        operator.name.clone(),
        operator.role.to_string(),
        operator.keys.len().to_string(),
        if decrypts { "yes" } else { "no" }.to_owned(),
        operator.services.join(","),
    ]
}
