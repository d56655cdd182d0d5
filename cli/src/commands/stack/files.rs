//! The options that name compose files.

use std::path::{Path, PathBuf};

use hive_operations::invocation::args::Global;

/// `-f` and Docker's `-c` are one option, so that the files keep their order.
#[derive(Debug, clap::Args)]
pub struct Files {
    /// Read a compose file (`-` for standard input); later files override earlier ones
    #[arg(
        short = 'f',
        visible_short_alias = 'c',
        long = "compose-file",
        value_name = "FILE"
    )]
    files: Vec<String>,
    // Shadows the global option to free `-c`. clap copies the value to `Global`.
    /// Use this directory for the stage's keys and SSH files [default: .hive/STAGE]
    #[arg(long, alias = "context_dir", value_name = "DIR")]
    context_dir: Option<PathBuf>,
}

impl Files {
    /// Returns the files and the global options. `-c DIRECTORY` means `--context-dir`, as in other commands.
    pub fn resolve(&self, global: &Global) -> (Vec<String>, Global) {
        let mut global = global.clone();
        let before_command = global.context_dir.take_if(|path| path.is_file());
        let mut files = Vec::from_iter(before_command.map(|path| path.display().to_string()));
        for argument in &self.files {
            match Path::new(argument) {
                path if path.is_dir() => global.context_dir = Some(path.to_owned()),
                path if path.exists() => files.push(argument.clone()),
                _ => files.extend(argument.split(',').map(str::to_owned)),
            }
        }
        (files, global)
    }
}
