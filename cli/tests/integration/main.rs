//! Tests of the CLI that need no Docker engine.

mod audit;
mod check;
mod check_findings;
mod examples;
mod folders;
mod git;
mod init;
mod input_files;
mod inputs;
mod installation;
mod lock_outdated;
mod names;
mod phases;
mod plan;
mod preflight;
mod reference;
mod secret;
mod seed;
mod site;
mod ssh;
mod stack_config;
mod test_copy;
mod variables;
mod vault;
mod wrong_input;
mod wrong_site;
