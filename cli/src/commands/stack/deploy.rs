//! `hive stack deploy`: creates or updates a stack.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::workloads::checkpoints::Waiver;
use hive_operations::workloads::deployment::reveal::Reveal;
use hive_operations::workloads::deployment::sequence;
use hive_operations::workloads::deployment::waiting::Waiting;
use hive_operations::workloads::stack::deploy::{Deployment, ResolveImage};
use hive_operations::workloads::stack::sources::{Selection, Sources};

use super::files::Files;
use crate::error::Result;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    mut_arg("detach", |flag| docker_flag(flag).short('d')),
    mut_arg("prune", docker_flag),
    mut_arg("with_registry_auth", docker_flag),
    override_usage = "hive stack deploy [OPTIONS] FILE [NAME]\n       hive stack deploy [OPTIONS] -f FILE [-f FILE] NAME",
    after_help = "NAME defaults to `name:` in the file, then to the name of its directory. The \
     plan is printed, then applied. Variables are interpolated from the environment and --env-file. Keys that \
     have no effect in a swarm produce a warning."
)]
pub struct Deploy {
    /// Compose file (`-` for standard input) and stack name
    #[arg(value_name = "FILE", num_args = 0..=2)]
    words: Vec<String>,
    #[command(flatten)]
    files: Files,
    #[command(flatten)]
    selection: Selection,
    /// Show the plan without applying it
    #[arg(short = 'C', long)]
    plan: bool,
    /// Remove objects that are no longer in the Compose files
    #[arg(long)]
    prune: bool,
    /// Send the site's registry credentials to the swarm
    #[arg(long)]
    with_registry_auth: bool,
    /// Choose which images to pull and pin by digest
    #[arg(long, value_enum, value_name = "WHEN", default_value_t = ResolveImage::Always)]
    resolve_image: ResolveImage,
    /// Do not print the plan before applying it
    #[arg(short, long, conflicts_with = "plan")]
    quiet: bool,
    #[command(flatten)]
    waiting: Waiting,
    #[command(flatten)]
    reveal: Reveal,
    #[command(flatten)]
    snapshot: Waiver,
    /// Print the plan and the result as JSON
    #[arg(long)]
    json: bool,
}

/// Lets a flag take `=true` or `=false`, as Docker's flags do.
fn docker_flag(flag: clap::Arg) -> clap::Arg {
    flag.action(clap::ArgAction::Set)
        .num_args(0..=1)
        .require_equals(true)
        .value_name("BOOL")
        .default_value("false")
        .default_missing_value("true")
        .hide_possible_values(true)
}

impl Deploy {
    /// Deploys the stack.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let (files, global) = self.files.resolve(global);
        let deployment = Deployment {
            plan: self.plan,
            prune: self.prune,
            with_registry_auth: self.with_registry_auth,
            resolve_image: self.resolve_image,
            quiet: self.quiet,
            options: sequence::Options {
                waiting: self.waiting,
                reveal: self.reveal,
                snapshot: self.snapshot,
                json: self.json,
                yes: false,
            },
        };
        deployment.run(
            &global,
            &Sources::select(&self.words, &files, &self.selection, &global)?,
        )?;
        Ok(ExitCode::SUCCESS)
    }
}
