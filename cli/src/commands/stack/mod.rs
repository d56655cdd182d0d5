//! `hive stack`: stacks from Compose files.

mod config;
mod deploy;
mod files;
mod listing;
mod removal;

use std::process::ExitCode;

use hive_operations::invocation::args::Global;

use crate::error::Result;

/// Arguments.
#[derive(Debug, clap::Args)]
pub struct Stack {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create or update a stack from Compose files
    Deploy(deploy::Deploy),
    /// Validate Compose files and print them merged and interpolated
    Config(config::Config),
    /// List stacks
    #[command(visible_alias = "list")]
    Ls(listing::Ls),
    /// List the tasks of a stack and their errors
    Ps(listing::Ps),
    /// List the services of a stack
    Services(listing::Services),
    /// Remove a stack but keep its volumes
    #[command(visible_alias = "delete")]
    Rm(removal::Rm),
}

impl Stack {
    /// Does it.
    ///
    /// # Errors
    /// Files have mistakes, the swarm can't be asked, or something is in the way.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        match self.command {
            Command::Deploy(deploy) => deploy.run(global),
            Command::Config(config) => config.run(global),
            Command::Ls(ls) => ls.run(global),
            Command::Ps(ps) => ps.run(global),
            Command::Services(services) => services.run(global),
            Command::Rm(rm) => rm.run(global),
        }
    }
}
