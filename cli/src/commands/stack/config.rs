//! `hive stack config`: prints the merged compose files. Needs neither a site nor a swarm.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::workloads::stack::sources::{Selection, Sources};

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
    #[command(flatten)]
    selection: Selection,
    /// Merge only; do not substitute variables or validate values
    #[arg(long)]
    skip_interpolation: bool,
}

impl Config {
    /// Prints the document.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let (more, global) = self.files.resolve(global);
        if self.file.is_none() && more.is_empty() {
            return Err(
                Usage("no compose file given: use `hive stack config -c FILE`".into()).into(),
            );
        }
        let words = Vec::from_iter(self.file.into_iter().chain([STACK_NAME.to_owned()]));
        let Sources { files, beside, .. } =
            Sources::select(&words, &more, &self.selection, &global)?;
        let text = if self.skip_interpolation {
            hive_compose::config_without_interpolation(&files, &beside)?
        } else {
            for warning in hive_compose::map(STACK_NAME, &files, &beside, &[])?.warnings {
                output::say(warning.to_string().trim_end());
            }
            hive_compose::config(&files, Some(&beside))?
        };
        output::data(&text)?;
        Ok(ExitCode::SUCCESS)
    }
}
