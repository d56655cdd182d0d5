//! `hive stack config`: prints the merged compose files. Needs neither a site nor a swarm.

use std::process::ExitCode;

use hive_compose::Surroundings;
use hive_operations::args::Global;
use hive_operations::stack::sources::Sources;

use super::files::Files;
use crate::error::{Result, Usage};
use crate::output;

/// The real name is not known, and the shortest one rejects no service name as too long.
const STACK_NAME: &str = "s";

/// Arguments.
#[derive(Debug, clap::Args)]
pub struct Config {
    /// The first compose file (`-` for standard input)
    file: Option<String>,
    #[command(flatten)]
    files: Files,
    /// Merge only; do not substitute variables or validate values
    #[arg(long)]
    skip_interpolation: bool,
}

impl Config {
    /// Prints the document.
    ///
    /// # Errors
    /// A file is unreadable or invalid.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let paths: Vec<String> = self
            .file
            .into_iter()
            .chain(self.files.resolve(global).0)
            .collect();
        if paths.is_empty() {
            return Err(
                Usage("no compose file given: use `hive stack config -c FILE`".into()).into(),
            );
        }
        let sources = Sources::read(&[STACK_NAME.into()], &paths)?;
        let variables = (!self.skip_interpolation).then_some::<&dyn Surroundings>(&sources.beside);
        if let Some(variables) = variables {
            for warning in hive_compose::map(STACK_NAME, &sources.files, variables, &[])?.warnings {
                output::say(warning.to_string().trim_end());
            }
        }
        output::data(&hive_compose::config(&sources.files, variables)?)?;
        Ok(ExitCode::SUCCESS)
    }
}
