//! The `hive` CLI. `command_line.rs` lists the subcommands, and `commands/` implements them.

mod command_line;
mod commands;
mod dispatch;
#[cfg(test)]
mod docs_tests;
mod help;
#[cfg(target_env = "gnu")]
mod name_service;
mod policy;
mod reference;

use std::process::ExitCode;

use clap::CommandFactory;
use hive_builder::{namespace, node_programs};
use hive_context::{calendar, context_folder, error, output};
use hive_operations::site::names;
use hive_seeds::{admin_key, rotated_host_key, seed_target, seeds};
use hive_ssh::{remote, ssh_files};

static NODE_BINARIES: node_programs::Table =
    include!(concat!(env!("OUT_DIR"), "/node_programs.rs"));

fn main() -> ExitCode {
    node_programs::provide(NODE_BINARIES);
    #[cfg(target_env = "gnu")]
    if cfg!(target_feature = "crt-static") {
        name_service::use_built_in_sources();
    }
    if std::env::args_os()
        .nth(1)
        .is_some_and(|word| word == namespace::SUBCOMMAND)
    {
        return namespace::enter();
    }
    let arguments = Vec::from_iter(std::env::args_os().skip(1));
    if let Some((first, rest)) = arguments.split_first()
        && first == rotated_host_key::SUBCOMMAND
    {
        return rotated_host_key::verify(rest);
    }
    names::PARSER.get_or_init(|| command_line::Args::command);
    clap_complete::CompleteEnv::with_factory(command_line::Args::command)
        .var(commands::completion::ASKS)
        .complete();
    error::report_panics_as_bugs();
    let (args, subcommand) = help::parse();
    match dispatch::run(args, &subcommand) {
        Ok(code) => code,
        Err(error) => error.report(),
    }
}
