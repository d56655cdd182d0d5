//! `hive backup`: run, list, fetch and restore the backups on the repository host.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, anyhow};
use hive_repository::backup::{self, Listing, RestoreStep, Selection};
use hive_repository::request::Request;

use crate::args::Global;
use crate::error::{CommandError, Result};
use crate::repository::Remote;
use crate::site_folder::SiteFolder;
use crate::{confirmation, names, output};

/// Arguments.
#[derive(Debug, clap::Args)]
pub struct Backup {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Args)]
struct Limit {
    /// Limit to these targets, separated by commas: a service, volume:NAME, hive-registry or hive-zabbix
    #[arg(short = 'l', long = "limit-target", value_name = "TARGETS", value_delimiter = ',', add = names::services())]
    targets: Vec<String>,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Run the nightly backups now
    Run(Limit),
    /// List backup files and failed backups
    List {
        #[command(flatten)]
        limit: Limit,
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
        /// Save the files in this directory
        #[arg(short, long, value_name = "DIR", default_value = ".")]
        output: PathBuf,
    },
    /// Replace the data of services with their latest backups
    Restore {
        #[command(flatten)]
        limit: Limit,
        /// Restore this file on the repository host instead of the latest ones
        #[arg(long, value_name = "NAME")]
        file: Option<String>,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

impl Backup {
    /// Runs the subcommand.
    ///
    /// # Errors
    /// The repository host is unreachable or refuses the request.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let remote = Remote::repository(&folder.context(), stage)?;
        match self.action {
            Action::Run(limit) => remote.run(&Request::Backup(limit.targets)),
            Action::List { limit, json } => {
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
                output,
            } => fetch(&remote, limit, file.as_deref(), &output),
            Action::Restore { limit, file, yes } => {
                let steps: Vec<RestoreStep> = remote.query(&Request::PlanRestore(Selection {
                    targets: limit.targets,
                    file,
                }))?;
                let list: String = steps
                    .iter()
                    .map(|step| format!("\n  {}: {}", step.target, step.file))
                    .collect();
                let consequence = format!(
                    "Data in stage {} will be replaced with these backups:{list}",
                    stage.name
                );
                confirmation::ask(&consequence, stage.name.name(), yes)?;
                remote.run(&Request::Restore(steps))
            }
        }
    }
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
        problems.extend(health.problem().map(|problem| format!("\n{problem}\n")));
    }
    output::table(&["TARGET", "BACKUP", "FILE", "SIZE", "LATEST"], &rows) + &problems
}

fn fetch(remote: &Remote, limit: Limit, name: Option<&str>, directory: &Path) -> Result<ExitCode> {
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
    for file in files {
        remote.stream(&Request::Fetch(file.name.clone()), |mut data| {
            Ok(backup::receive(file, &mut data, directory)?)
        })?;
        output::data(&format!("{}\n", directory.join(&file.name).display()))?;
    }
    Ok(ExitCode::SUCCESS)
}
