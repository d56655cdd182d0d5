//! `hive manual`: the manual pages, from the definitions that also make the help.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;

use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "hive manual ~/.local/share/man/man1 && man hive\nWithout DIR, prints the main page for `man -l -`."
)]
pub struct Manual {
    /// Output directory for one page per command; created if missing
    #[arg(value_name = "DIR")]
    folder: Option<PathBuf>,
}

impl Manual {
    /// Writes or prints the pages.
    pub fn run(self, command: clap::Command) -> Result<ExitCode> {
        let Some(folder) = self.folder else {
            let mut page = Vec::new();
            clap_mangen::Man::new(command).render(&mut page)?;
            output::data(&String::from_utf8_lossy(&page))?;
            return Ok(ExitCode::SUCCESS);
        };
        let doing = || format!("writing manual pages to {}", folder.display());
        std::fs::create_dir_all(&folder).with_context(doing)?;
        clap_mangen::generate_to(command, &folder).with_context(doing)?;
        output::say(&format!("Wrote the manual pages to {}", folder.display()));
        Ok(ExitCode::SUCCESS)
    }
}
