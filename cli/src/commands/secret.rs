//! `hive secret`: operator-supplied values in the encrypted store.

use std::io::{self, IsTerminal};
use std::process::ExitCode;

use hive_operations::args::Global;
use hive_operations::phases::Context;
use hive_operations::secrets::{self, Source};
use hive_operations::site_folder::SiteFolder;
use hive_operations::{confirmation, repository};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use crate::error::Result;
use crate::output;

/// Subcommands.
#[derive(Debug, clap::Subcommand)]
pub enum Secret {
    /// Store a value from standard input
    #[command(
        after_help = "A secret that a service or stack declares as `external` gets the value stored under its name. \
         Piped input is stored exactly, including a final newline. A terminal is asked for one line, without echo."
    )]
    Set {
        /// Name of the secret
        name: String,
    },
    /// List the stored secrets, without their values
    #[command(visible_alias = "ls")]
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Delete a value that was stored with `set`
    Rm {
        /// Name of the secret
        name: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

impl Secret {
    /// Runs the subcommand.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        match self {
            Self::Set { name } => {
                secrets::check_name(&name)?;
                match io::stdin().is_terminal() {
                    true => secrets::set(&context, &name, prompt(&name)?.as_bytes())?,
                    false => secrets::set(&context, &name, io::stdin().lock())?,
                }
                output::say(&format!(
                    "Stored secret {name} for stage {}. Where it is declared `external`, it takes effect with the \
                     next `hive apply` or `hive stack deploy`.",
                    context.stage.name
                ));
                repository::update_kit(&context);
            }
            Self::List { json: true } => output::json("secrets", &secrets::list(&context)?)?,
            Self::List { json: false } => {
                let row = |entry: secrets::Entry| {
                    let source = match entry.source {
                        Source::Supplied => "supplied",
                        Source::Generated => "generated",
                    };
                    vec![entry.name, source.to_owned()]
                };
                let rows = Vec::from_iter(secrets::list(&context)?.into_iter().map(row));
                output::data(&output::table(&["NAME", "SOURCE"], &rows))?;
            }
            Self::Rm { name, yes } => {
                let consequence = format!(
                    "The value of {name} will be deleted. Running services keep it, but cannot be deployed again while they use it."
                );
                secrets::remove(&context, &name, || {
                    confirmation::ask(&consequence, &name, yes)
                })?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Reads one line from the terminal without echoing it.
fn prompt(name: &str) -> io::Result<String> {
    let (stdin, mut line) = (io::stdin(), String::new());
    let original = tcgetattr(&stdin)?;
    let mut silent = original.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    silent.local_modes.insert(LocalModes::ECHONL);
    tcsetattr(&stdin, OptionalActions::Now, &silent)?;
    eprint!("Value of {name}: ");
    let read = stdin.read_line(&mut line);
    // Discards further pasted lines, which the shell would run.
    tcsetattr(&stdin, OptionalActions::Flush, &original)?;
    read?;
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}
