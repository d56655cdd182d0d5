//! `hive stack rm`: removes a stack but keeps its volumes.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::workloads::stack::removal::Removal;

use crate::error::Result;

/// Arguments.
#[derive(Debug, clap::Args)]
pub struct Rm {
    /// Stack name
    #[arg(value_name = "NAME")]
    name: String,
    /// Show the plan without applying it
    #[arg(short = 'C', long)]
    plan: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Print the plan and the result as JSON
    #[arg(long)]
    json: bool,
}

impl Rm {
    /// Removes the stack.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let removal = Removal {
            name: self.name,
            plan: self.plan,
            yes: self.yes,
            json: self.json,
        };
        removal.run(global)?;
        Ok(ExitCode::SUCCESS)
    }
}
