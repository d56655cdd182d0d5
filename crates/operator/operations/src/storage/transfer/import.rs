//! Replacing the data of volumes with that of other hosts or archives.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, anyhow};
use hive_repository::backup::transfer::{Pass, Receiver, Source, Transfer};
use hive_repository::request::Request;
use hive_system::Program;

use super::archive::Archive;
use super::endpoint::Endpoint;
use super::{PLACEHOLDER, PREFER_AES, quote, spawn};
use crate::error::{Result, Usage};
use crate::output;
use crate::repository::Remote;
use crate::site::names;
use crate::site::pending::Pending;
use crate::site::phase_context::Context;
use crate::storage::mirrored::wanted;
use crate::swarm::confirmation;
use crate::swarm::history;
use crate::workloads::desired::{self, Purpose};

const RESUME: &str = "repeat the command to resume; until then the services stay stopped, and `hive status` shows how to cancel";

/// Arguments of `hive volumes import`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The source may be in use until --final. The services that use the volumes in this stage are \
     stopped from the first pass until the final one succeeds. An archive takes one pass. Repeat the command to \
     resume it; `hive backup restore --undo -l volume:NAME` returns to the previous data."
)]
pub struct Import {
    /// Volume names
    #[arg(value_name = "NAME", required_unless_present = "all", add = names::mirrored_volumes())]
    volumes: Vec<String>,
    /// Import all mirrored volumes of the inventory
    #[arg(long, conflicts_with = "volumes")]
    all: bool,
    /// Read from HOST:/PATH, HOST:DOCKER-VOLUME, or a tar FILE (plain, gzip, zstd or xz); {} is replaced with each volume's name
    #[arg(long, value_name = "SOURCE")]
    from: String,
    /// Remove this many leading directories from the names in an archive, as tar does
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = 0,
        hide_default_value = true
    )]
    strip_components: u8,
    /// Require that the source has no writers, copy the changes, verify checksums and start the services
    #[arg(long = "final")]
    is_final: bool,
    /// Connect to HOST with this ssh configuration instead of your own
    #[arg(long, value_name = "FILE")]
    ssh_config: Option<PathBuf>,
    /// Overwrite the volumes without taking a snapshot first
    #[arg(long)]
    no_undo: bool,
    /// Check the sources and show their sizes without importing
    #[arg(short = 'C', long)]
    plan: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

enum Input {
    Host(Endpoint),
    Archive(Archive),
}

/// How a pass ended, unless it failed.
#[derive(PartialEq)]
enum Outcome {
    Done,
    Differs,
}

impl Import {
    /// Runs a first or final pass for each volume.
    pub fn run(&self, context: &Context<'_>) -> Result<ExitCode> {
        let (volumes, stage) = (self.volumes(context)?, context.stage.name.name());
        let remote = Remote::repository(&context.private, context.stage)?;
        remote.call(&Request::Transfer(Transfer::Find(volumes.clone())))?;
        let (mut inputs, mut sources, mut changes) = (Vec::new(), BTreeMap::new(), Vec::new());
        let mut details = Vec::new();
        for name in volumes {
            let from = self.from.replace(PLACEHOLDER, &name);
            let (input, source) = self.open(&from)?;
            let size = output::size(source.bytes);
            let kind = match self.completes(&input) {
                true => "import",
                false => "preliminary import",
            };
            changes.push(format!("{kind} into volume {name} from {from} ({size})"));
            if let Input::Archive(archive) = &input {
                let names = archive.members.top_level();
                details.push(format!("volume {name} will contain: {names}"));
                if let Some(warning) = archive.members.nesting() {
                    output::warn(&format!("{from}: {warning}"));
                }
            }
            inputs.push(input);
            sources.insert(name, source);
        }
        let lines = [changes.as_slice(), &details].concat();
        if self.plan {
            output::data(&(lines.join("\n") + "\n"))?;
            return Ok(ExitCode::SUCCESS);
        }
        let consequence = format!(
            "Data in stage {stage} will be replaced:\n  {}\nServices that use it will be stopped until the import is complete.",
            lines.join("\n  ")
        );
        confirmation::ask(context.global, &consequence, stage, self.yes)?;
        Pending::update(&context.private, |pending| {
            pending
                .unused_volumes
                .retain(|name| !sources.contains_key(name));
        })?;
        history::announce(context.global, changes);

        let no_undo = self.no_undo;
        let receivers: Vec<Receiver> =
            remote.query(&Request::Transfer(Transfer::Begin { sources, no_undo }))?;
        let completes = inputs.iter().all(|input| self.completes(input));
        let copied = receivers
            .iter()
            .zip(inputs)
            .try_for_each(|(receiver, input)| {
                let operation = format!("importing into volume {}", receiver.volume);
                let copied = self.copy(context, receiver, input);
                copied.map_err(|error| error.about(&operation).hint(RESUME))
            });
        if completes && copied.is_ok() {
            return remote.run(&Request::Transfer(Transfer::Finish(receivers)));
        }
        let suspended = remote.call(&Request::Transfer(Transfer::Suspend(receivers)));
        copied?;
        suspended?;
        output::say(
            "the import is not complete yet: stop the source's writers, then repeat the command with --final",
        );
        Ok(ExitCode::SUCCESS)
    }

    /// The selected volumes, sorted by name.
    fn volumes(&self, context: &Context<'_>) -> Result<Vec<String>> {
        let mut names = BTreeSet::from_iter(self.volumes.clone());
        if self.all {
            let services = desired::of(context, Purpose::WithoutContents)?.services;
            names.extend(wanted::volumes(&services).into_iter().map(|v| v.name));
        }
        let problem = match names.len() {
            0 => "the inventory has no mirrored volume",
            2.. if !self.from.contains(PLACEHOLDER) => {
                "with several volumes, --from must contain {} for their names"
            }
            _ => return Ok(Vec::from_iter(names)),
        };
        Err(Usage(problem.into()).into())
    }

    fn open(&self, from: &str) -> Result<(Input, Source)> {
        let (bytes, input) = match Endpoint::parse(from, self.ssh_config.as_deref())? {
            Some(_) if self.strip_components > 0 => {
                let problem =
                    "--strip-components is for archives; name the inner directory in --from";
                return Err(Usage(problem.into()).into());
            }
            Some(endpoint) => (endpoint.size(self.is_final)?, Input::Host(endpoint)),
            None => {
                let archive = Archive::open(from, self.strip_components)
                    .with_context(|| format!("reading {from}"))?;
                (archive.members.bytes, Input::Archive(archive))
            }
        };
        let mut options = format!("--from {}", quote(from));
        if let Some(path) = &self.ssh_config {
            options += &format!(" --ssh-config {}", quote(&path.to_string_lossy()));
        }
        if self.strip_components > 0 {
            options += &format!(" --strip-components {}", self.strip_components);
        }
        Ok((input, Source { options, bytes }))
    }

    fn completes(&self, input: &Input) -> bool {
        self.is_final || matches!(input, Input::Archive(_))
    }

    fn copy(&self, context: &Context<'_>, receiver: &Receiver, input: Input) -> Result<()> {
        let host = (context.stage.host(&receiver.host))
            .with_context(|| format!("{} is not in the inventory", receiver.host))?;
        let receive = |pass, activity: &str| {
            output::say(&format!("volume {}: {activity}", receiver.volume));
            let ssh = Remote::new(&context.private, host).ssh(&[PREFER_AES]);
            match self.strip_components {
                0 => ssh.args(receiver.command(pass, io::stderr().is_terminal())),
                count => ssh.args(receiver.stripping_command(pass, count)),
            }
        };
        let endpoint = match input {
            Input::Host(endpoint) => endpoint,
            Input::Archive(archive) => {
                let extract = receive(archive.pass(), "extracting");
                return archive.send(&extract);
            }
        };
        let run = |pass, activity| {
            connect(
                &endpoint.sender(pass, self.is_final),
                &receive(pass, activity),
            )
        };
        run(Pass::Copy, "copying")?;
        if !self.is_final || run(Pass::Verify, "verifying")? == Outcome::Done {
            return Ok(());
        }
        // A write through mmap, for example, may leave the size and the modification time unchanged.
        run(Pass::Repair, "copying the files that differ")?;
        match run(Pass::Verify, "verifying")? {
            Outcome::Done => Ok(()),
            Outcome::Differs => {
                Err(anyhow!("the files above still differ; stop whatever writes to them").into())
            }
        }
    }
}

/// Runs both sides of a pass, each reading the other's output.
fn connect(sender: &Program, receiver: &Program) -> Result<Outcome> {
    let (data, requests) = (io::pipe()?, io::pipe()?);
    let mut sender = spawn(sender, requests.0, data.1)?;
    let received = spawn(receiver, data.0, requests.1)?.wait()?;
    let sent = sender.wait()?;
    match received.code().filter(|_| sent.success()) {
        Some(0) => Ok(Outcome::Done),
        Some(Pass::DIFFERS) => Ok(Outcome::Differs),
        _ => Err(anyhow!("the transfer failed (sender: {sent}; receiver: {received})").into()),
    }
}
