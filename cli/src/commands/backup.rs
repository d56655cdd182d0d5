//! `hive backup`: run, list, fetch and restore the backups on the repository host.

use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, anyhow};
use clap::builder::{PathBufValueParser, TypedValueParser as _};
use hive_operations::invocation::args::Global;
use hive_operations::repository::kit::{self, secret::Secret};
use hive_operations::repository::{self, Remote};
use hive_operations::site::names;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::swarm::confirmation;
use hive_operations::swarm::history;
use hive_operations::workflow::phases::Context;
use hive_repository::backup::dump::Beside;
use hive_repository::backup::{
    self, BackupFile, Listing, Location, OffsiteFile, RestoreOptions, RestoreStep, Selection,
};
use hive_repository::request::Request;
use hive_seeds::git;

use crate::error::{CommandError, Result};
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
pub struct Backup {
    #[command(subcommand)]
    pub action: Action,
}

#[derive(Debug, clap::Args)]
pub struct Limit {
    /// Limit to these targets, separated by commas: a service, a stack, volume:NAME, hive-registry or hive-zabbix
    #[arg(short = 'l', long = "limit-target", value_name = "TARGETS", value_delimiter = ',', add = names::services())]
    targets: Vec<String>,
}

#[derive(Debug, clap::Subcommand)]
pub enum Action {
    /// Run the backups now
    Run(Limit),
    /// List backup files and failed backups
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        limit: Limit,
        /// List the backups in the off-site repository instead
        #[arg(long)]
        offsite: bool,
        /// Print the backups as JSON
        #[arg(long)]
        json: bool,
    },
    /// Download the latest backups and verify their checksums
    Fetch {
        #[command(flatten)]
        limit: Limit,
        /// Download this file instead of the latest ones
        #[arg(long, value_name = "NAME")]
        file: Option<String>,
        /// Download only this file or directory of a volume's backup, given from the top of the volume
        #[arg(long, value_name = "PATH")]
        path: Option<String>,
        /// Save the files in this directory
        #[arg(short, long, value_name = "DIR", default_value = ".", value_parser = PathBufValueParser::new().try_map(output_directory))]
        output: PathBuf,
    },
    /// Replace the data of services with their latest backups
    #[command(
        after_help = "Services that use a restored directory or volume are stopped and started again. \
         Repeat the command to resume a restore that was interrupted."
    )]
    Restore(Restore),
    /// Accept a backup that has a warning, or take over the off-site repository
    Accept {
        #[command(flatten)]
        limit: Limit,
        /// Upload to and prune the off-site repository, even if it is new or has an earlier installation's snapshots, and remove snapshots that were reported as beyond repair
        #[arg(long, conflicts_with = "targets")]
        offsite: bool,
    },
    /// Print the secret with which `hive backup recover` opens the off-site copy
    Secret,
    /// Recreate a lost site directory from its off-site copy
    #[command(
        after_help = "Reads the recovery secret from HIVE_RECOVERY_SECRET or standard input. Needs restic, \
         and the storage's credentials in restic's environment variables."
    )]
    Recover {
        /// The address of the restic repository
        repository: String,
        /// The directory to create
        dir: PathBuf,
        /// Use this snapshot instead of the newest
        #[arg(long, value_name = "ID")]
        snapshot: Option<String>,
    },
}

#[derive(Debug, clap::Args)]
pub struct Restore {
    #[command(flatten)]
    limit: Limit,
    /// Restore this file instead of the latest ones; with --offsite, from the off-site copy
    #[arg(long, value_name = "NAME", conflicts_with_all = ["undo", "abort"])]
    file: Option<String>,
    /// Restore volumes and services from the off-site copy
    #[arg(long, group = "source")]
    offsite: bool,
    /// Use this off-site snapshot instead of the newest
    #[arg(long, value_name = "ID", requires = "offsite", conflicts_with_all = ["undo", "abort"])]
    snapshot: Option<String>,
    /// Return the volumes of the targets named with -l to their state before the last restore
    #[arg(long, group = "source", requires = "targets")]
    undo: bool,
    /// End an unfinished restore, and start its services with the data as it is
    #[arg(long, group = "source")]
    abort: bool,
    /// Overwrite mirrored volumes without taking a snapshot first
    #[arg(long, conflicts_with_all = ["undo", "abort"])]
    no_undo: bool,
    /// Leave out these targets, separated by commas
    #[arg(
        long,
        value_name = "TARGETS",
        value_delimiter = ',',
        conflicts_with = "abort"
    )]
    except: Vec<String>,
    /// Leave out the other volumes that were backed up together with the selected ones
    #[arg(long, conflicts_with = "abort")]
    only: bool,
    /// Restore a database of a dump under this new name, beside the live one
    #[arg(long = "as", value_name = "NAME", conflicts_with_all = ["undo", "abort", "no_undo"])]
    new_name: Option<String>,
    /// The database for --as, if the dump has several
    #[arg(long, value_name = "NAME", requires = "new_name")]
    database: Option<String>,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

impl Restore {
    fn run(self, global: &Global, remote: &Remote, stage: &str) -> Result<ExitCode> {
        let is_plain = !(self.offsite || self.undo || self.abort || self.no_undo);
        let services =
            "Services that use a directory or volume among them will be stopped meanwhile.";
        if self.new_name.is_some() {
            require_parts(remote)?;
        }
        let targets = self.limit.targets;
        if self.abort {
            let consequence =
                format!("Services in stage {stage} may start with partly restored data.");
            confirmation::ask(global, &consequence, stage, self.yes)?;
            history::announce(global, ["restore aborted".to_owned()]);
            return remote.run(&Request::AbortRestore(targets));
        }
        let mut plan = match self.file {
            None if self.offsite => Request::PlanOffsite(targets, self.snapshot),
            file if self.offsite => {
                Request::PlanOffsiteFile(Selection { targets, file }, self.snapshot)
            }
            _ if self.undo => Request::PlanUndo(targets),
            file => Request::PlanRestore(Selection { targets, file }),
        };
        if self.only {
            plan = Request::Only(Box::new(plan));
        }
        let mut steps: Vec<RestoreStep> = remote.query(&plan)?;
        for target in &self.except {
            if steps.iter().all(|step| step.target != *target) {
                output::warn(&format!(
                    "--except {target}: it would not be restored anyway"
                ));
            }
        }
        steps.retain(|step| !self.except.contains(&step.target));
        if steps.is_empty() {
            output::say("--except leaves nothing to restore");
            return Ok(ExitCode::SUCCESS);
        }
        if let Some(name) = self.new_name {
            history::announce(global, [format!("restore of a dump as database {name}")]);
            let database = self.database;
            return remote.run(&Request::RestoreBeside(steps, Beside { database, name }));
        }
        let list: String = steps
            .iter()
            .map(|step| format!("\n  {}: {}", step.target, step.file))
            .collect();
        let consequence =
            format!("Data in stage {stage} will be replaced with these backups:{list}\n{services}");
        confirmation::ask(global, &consequence, stage, self.yes)?;
        let restore = |step: &RestoreStep| format!("restore of {} from {}", step.target, step.file);
        history::announce(global, steps.iter().map(restore));
        if is_plain {
            return remote.run(&Request::Restore(steps));
        }
        let mut options = RestoreOptions::default();
        (options.no_undo, options.make_latest) = (self.no_undo, self.offsite);
        remote.run(&Request::RestoreWith(steps, options))
    }
}

fn require_parts(remote: &Remote) -> Result<()> {
    match remote.capabilities()?.parts {
        true => Ok(()),
        false => Err(remote.outdated().into()),
    }
}

/// `-o` names a file for curl and tar, but would create a directory of that name here.
fn output_directory(path: PathBuf) -> Result<PathBuf, &'static str> {
    let is_file_name = |end: &&str| {
        path.as_os_str()
            .as_encoded_bytes()
            .ends_with(end.as_bytes())
    };
    match path == Path::new("-")
        || [".tar", ".gz", ".tgz", ".sql", ".dump"]
            .iter()
            .any(is_file_name)
    {
        true if !path.is_dir() => Err(
            "name a directory, since the files keep their names; end it with a slash if it is one",
        ),
        _ => Ok(path),
    }
}

fn read_secret() -> Result<Secret> {
    let mut text = std::env::var("HIVE_RECOVERY_SECRET").unwrap_or_default();
    if text.is_empty() {
        if io::stdin().is_terminal() {
            eprint!("Recovery secret: ");
        }
        io::stdin().read_line(&mut text)?;
    }
    Ok(Secret::parse(&text)?)
}

impl Backup {
    /// Runs the subcommand.
    ///
    /// # Errors
    /// The repository host is unreachable or refuses the request.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        if let Action::Recover {
            repository,
            dir,
            snapshot,
        } = &self.action
        {
            let (cache, id) = (global.cache.as_deref(), snapshot.as_deref());
            kit::recover_with(cache, dir, repository, &read_secret()?, id)?;
            return Ok(ExitCode::SUCCESS);
        }
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        if matches!(self.action, Action::Secret) {
            kit::show_secret(&context.private)?;
            return Ok(ExitCode::SUCCESS);
        }
        let remote = Remote::repository(&context.private, context.stage)?;
        match self.action {
            Action::Run(limit) => {
                let is_complete = repository::update_kit(&context);
                let status = remote.run(&Request::Backup(limit.targets))?;
                Ok(if is_complete {
                    status
                } else {
                    ExitCode::FAILURE
                })
            }
            Action::List {
                limit,
                json,
                offsite: true,
            } => {
                let files: Vec<OffsiteFile> = remote.query(&Request::ListOffsite(limit.targets))?;
                match json {
                    true => output::json("files", &files)?,
                    false => output::data(&offsite_table(files))?,
                }
                Ok(ExitCode::SUCCESS)
            }
            Action::List { limit, json, .. } => {
                let listings: Vec<Listing> = remote.query(&Request::List(limit.targets))?;
                match json {
                    true => output::json("backups", &listings)?,
                    false => output::data(&table(&listings))?,
                }
                Ok(ExitCode::SUCCESS)
            }
            Action::Fetch {
                limit,
                file,
                path,
                output,
            } => fetch(
                &remote,
                &context.folder.root,
                limit,
                file.as_deref(),
                path.as_deref(),
                &output,
            ),
            Action::Restore(restore) => restore.run(global, &remote, context.stage.name.name()),
            Action::Accept { limit, offsite } => {
                if offsite {
                    kit::forget_recovered_tags(&context.private)?;
                }
                remote.run(&match offsite {
                    true => Request::AcceptOffsite,
                    false => Request::Accept(limit.targets),
                })
            }
            Action::Secret | Action::Recover { .. } => Ok(ExitCode::SUCCESS),
        }
    }
}

fn offsite_table(files: Vec<OffsiteFile>) -> String {
    let row = |file: OffsiteFile| {
        let target = file.target.unwrap_or_else(|| "-".into());
        vec![
            target,
            file.name,
            file.snapshot,
            format!("{:.0}", file.time),
        ]
    };
    let rows = Vec::from_iter(files.into_iter().map(row));
    output::table(&["TARGET", "FILE", "SNAPSHOT", "COPIED"], &rows)
}

fn table(listings: &[Listing]) -> String {
    let (mut rows, mut problems) = (Vec::new(), String::new());
    for Listing {
        target,
        health,
        files,
        ..
    } in listings
    {
        let mut row = |cells: [&str; 3]| {
            rows.push(
                [target.as_str(), &health.name]
                    .into_iter()
                    .chain(cells)
                    .map(str::to_owned)
                    .collect(),
            )
        };
        if files.is_empty() {
            row(["-", "-", ""]);
        }
        for file in files {
            row([
                &file.name,
                &output::size(file.bytes),
                if file.latest { "yes" } else { "" },
            ]);
        }
        if files
            .iter()
            .any(|file| file.latest && file.snapshot == Some(Location::Offsite))
        {
            problems += &format!(
                "\nthe data of the latest backup of {target} is not on the repository host; a restore reads it from the off-site repository\n"
            );
        }
        problems.extend(health.problem().map(|problem| format!("\n{problem}\n")));
    }
    output::table(&["TARGET", "BACKUP", "FILE", "SIZE", "LATEST"], &rows) + &problems
}

fn fetch(
    remote: &Remote,
    site: &Path,
    limit: Limit,
    name: Option<&str>,
    path: Option<&str>,
    directory: &Path,
) -> Result<ExitCode> {
    let listings: Vec<Listing> = remote.query(&Request::List(limit.targets))?;
    let files = listings.iter().flat_map(|listing| &listing.files);
    let files: Vec<_> = files
        .filter(|file| name.map_or(file.latest, |name| name == file.name))
        .collect();
    if files.is_empty() {
        return Err(
            CommandError::from(anyhow!("no backup file matches")).hint("see `hive backup list`")
        );
    }
    std::fs::create_dir_all(directory)
        .with_context(|| format!("creating {}", directory.display()))?;
    if let Some(path) = path {
        return fetch_path(remote, site, files, path, directory);
    }
    for file in files {
        let destination = directory.join(&file.name);
        git::hide(site, &destination, "a backup")?;
        let scratch = git::scratch_beside(&destination)?;
        remote.stream(&Request::Fetch(file.name.clone()), |mut data| {
            Ok(backup::receive(file, &mut data, scratch.path())?)
        })?;
        for entry in [file.name.clone(), format!("{}.sha256", file.name)] {
            std::fs::rename(scratch.path().join(&entry), directory.join(&entry))?;
        }
        output::data(&format!("{}\n", destination.display()))?;
    }
    Ok(ExitCode::SUCCESS)
}

fn fetch_path(
    remote: &Remote,
    site: &Path,
    mut files: Vec<&BackupFile>,
    path: &str,
    directory: &Path,
) -> Result<ExitCode> {
    files.retain(|file| file.name.ends_with(".tar.gz"));
    let [file] = files[..] else {
        let error = anyhow!(
            "--path needs one backup of a volume or directory, but {} match",
            files.len()
        );
        return Err(CommandError::from(error).hint("select it with `-l volume:NAME` or --file"));
    };
    require_parts(remote)?;
    let (destination, mut is_complete) = (backup::destination(path, directory)?, false);
    git::hide(site, &destination, "a backup")?;
    let scratch = git::scratch_beside(&destination)?;
    let received = backup::destination(path, scratch.path())?;
    let request = Request::FetchPath(file.name.clone(), path.into());
    let status = remote.stream(&request, |mut data| {
        is_complete = backup::receive_path(&mut data, &received)?;
        Ok(())
    })?;
    if !is_complete {
        return Err(anyhow!("{path} was not downloaded").into());
    }
    std::fs::rename(received, &destination)?;
    output::data(&format!("{}\n", destination.display()))?;
    Ok(status)
}
