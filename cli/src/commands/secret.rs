//! `hive secret`: operator-supplied values in the encrypted store.

use std::io::{self, IsTerminal, Read};
use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::repository;
use hive_operations::site::clear_text::{self, Converted};
use hive_operations::site::encrypted::Store;
use hive_operations::site::secrets::{self, Source};
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::swarm::confirmation;
use hive_operations::workflow::phases::Context;
use hive_operations::workloads::desired::generated;
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};

use crate::error::{CommandError, Result, Usage};
use crate::output;

/// Subcommands.
#[derive(Debug, clap::Subcommand)]
pub enum Secret {
    /// Store a value from standard input
    #[command(
        after_help = "A secret that a service or stack declares as `external` gets the value stored under its name. \
         Piped input is stored exactly, including a final newline. A terminal is asked for one line, without echo; \
         more is refused."
    )]
    Set {
        /// Name of the secret
        name: String,
        // Accepted only so that the parser's error does not repeat a value.
        #[arg(hide = true, allow_hyphen_values = true)]
        value: Vec<std::ffi::OsString>,
    },
    /// Change an encrypted file, such as .env, in your editor
    #[command(
        after_help = "Each stage has its own version of the file. The editor is $VISUAL, $EDITOR or vi."
    )]
    Edit {
        /// Its path from the site directory [default: the only encrypted file]
        file: Option<String>,
    },
    /// Move files with passwords into the encrypted store of every stage
    #[command(
        after_help = "Git no longer tracks the clear text. It is deleted below apps/, and elsewhere it stays for \
         `docker compose`, but hive no longer reads it."
    )]
    Encrypt {
        /// Paths from the site directory [default: the stacks' variable files with passwords, secrets and private keys]
        #[arg(value_name = "FILE")]
        files: Vec<String>,
    },
    /// Give a generated secret a new value
    Rotate {
        /// Name of the secret
        name: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// List the stored secrets, without their values
    #[command(visible_alias = "ls")]
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Delete a value that was stored with `set`
    #[command(visible_alias = "delete")]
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
        if matches!(&self, Self::Set { value, .. } if !value.is_empty()) {
            let error = Usage(
                "the value is read from standard input, not from an argument; nothing was stored"
                    .into(),
            );
            return Err(CommandError::from(error)
                .hint("run `hive secret set NAME < FILE`, or omit the value to be asked for it"));
        }
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        match self {
            Self::Set { name, .. } => {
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
            Self::Edit { file } => {
                let editors = ["VISUAL", "EDITOR"].into_iter().flat_map(std::env::var);
                let editor = editors.chain(["vi".into()]).find(|name| !name.is_empty());
                let store = Store::of(&context.variables);
                let (path, is_changed) =
                    store.edit(file.as_deref(), &editor.unwrap_or_default())?;
                let stage = context.stage.name;
                if is_changed {
                    output::say(&format!(
                        "Stored {path} for stage {stage}. Commit it, and run `hive -s {stage} apply`."
                    ));
                    repository::update_kit(&context);
                } else {
                    output::say(&format!("{path} is unchanged."));
                }
            }
            Self::Encrypt { files } => {
                output::say(&conversion(&clear_text::encrypt(global, &folder, &files)?));
                repository::update_kit(&context);
            }
            Self::Rotate { name, yes } => {
                let consequence = format!(
                    "{name} will get a new value. Data that was encrypted with the old one becomes unreadable, and a database keeps its old password until you change that."
                );
                generated::rotate(&context, &name, || {
                    confirmation::ask(global, &consequence, &name, yes)
                })?;
                let stage = context.stage.name;
                output::say(&format!(
                    "Stored a new value of {name}. Commit it, and run `hive -s {stage} apply`."
                ));
                repository::update_kit(&context);
            }
            Self::List { json: true } => output::json("secrets", &secrets::list(&context)?)?,
            Self::List { json: false } => {
                let row = |entry: secrets::Entry| {
                    let source = match entry.source {
                        Source::Supplied => "supplied",
                        Source::Generated => "generated",
                        Source::File => "file",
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
                    confirmation::ask(global, &consequence, &name, yes)
                })?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn conversion(converted: &Converted) -> String {
    if converted.files.is_empty() {
        return "No stack has a file with a password in clear text.".into();
    }
    let stages = Vec::from_iter(converted.stages.iter().map(|stage| stage.name())).join(", ");
    let mut lines = vec![format!(
        "Encrypted {} for {stages}.",
        converted.files.join(", ")
    )];
    if !converted.kept.is_empty() {
        lines.push(format!(
            "hive no longer reads {}; use `hive secret edit`.",
            converted.kept.join(", ")
        ));
    }
    if !converted.untracked.is_empty() {
        lines.push(format!(
            "Git's history still has {}. If it was pushed, change those passwords.",
            converted.untracked.join(", ")
        ));
    }
    lines
        .push("Commit the changes, and keep `.hive/`, which has the keys, in a safe place.".into());
    lines.join("\n")
}

/// Reads one line from the terminal without echoing it, and fails unless that is all of the input.
fn prompt(name: &str) -> Result<String> {
    /// The terminal driver discards the rest of a longer line.
    const LINE_BUFFER: usize = 4095;
    /// A paste has ended after this many tenths of a second without input.
    const PAUSE: u8 = 3;
    let (mut stdin, mut line, mut rest) = (io::stdin(), String::new(), Vec::new());
    let original = tcgetattr(&stdin)?;
    let mut silent = original.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    silent.local_modes.insert(LocalModes::ECHONL);
    tcsetattr(&stdin, OptionalActions::Now, &silent)?;
    eprint!("Value of {name}: ");
    let read = stdin.read_line(&mut line).and_then(|_| {
        // Consumes further pasted lines, which the shell would run.
        silent.local_modes.remove(LocalModes::ICANON);
        silent.special_codes[SpecialCodeIndex::VMIN] = 0;
        silent.special_codes[SpecialCodeIndex::VTIME] = PAUSE;
        tcsetattr(&stdin, OptionalActions::Now, &silent)?;
        stdin.read_to_end(&mut rest)
    });
    tcsetattr(&stdin, OptionalActions::Flush, &original)?;
    read?;
    let line = line.trim_end_matches(['\r', '\n']);
    if line.len() >= LINE_BUFFER || !rest.trim_ascii().is_empty() {
        let error = anyhow::anyhow!(
            "the prompt takes one line of less than {LINE_BUFFER} bytes; nothing was stored"
        );
        return Err(CommandError::from(error).hint(format!("run `hive secret set {name} < FILE`")));
    }
    Ok(line.to_owned())
}
