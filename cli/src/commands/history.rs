//! `hive history`: who changed the stage, and what.

use std::process::ExitCode;

use hive_access::history::{Entry, Outcome};
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::swarm::history;
use hive_operations::workflow::phases::Context;

use crate::error::Result;
use crate::{calendar, output};

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Lists the newest command first. The swarm keeps up to 200 entries. A `+` after a commit marks a \
     checkout with uncommitted changes."
)]
pub struct History {
    /// Show at most this many entries
    #[arg(short = 'n', long, value_name = "N", default_value_t = 20)]
    limit: usize,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl History {
    /// Prints the entries.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let mut entries = history::list(&Context::outside_phase(global, &folder)?)?;
        entries.truncate(self.limit);
        match (self.json, entries.is_empty()) {
            (true, _) => output::json("history", &entries)?,
            (false, true) => output::say("no changes are recorded"),
            (false, false) => output::data(&String::from_iter(entries.iter().map(text)))?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn text(entry: &Entry) -> String {
    let outcome = match entry.outcome {
        Outcome::Succeeded => "succeeded",
        Outcome::Failed => "failed",
        _ => "unfinished",
    };
    let mut text = format!(
        "{}  {}  {}  {:.12}{}  {outcome}\n",
        calendar::utc(entry.time.cast_signed()).strftime("%FT%TZ"),
        entry.operator,
        entry.command,
        entry.commit.as_deref().unwrap_or("-"),
        if entry.dirty { "+" } else { "" },
    );
    text.extend(entry.changes.iter().map(|change| format!("    {change}\n")));
    text
}
