//! `hive volumes`: where mirrored volumes are in use, and how their copies are.

use std::process::ExitCode;

use clap::Subcommand;
use hive_storage::status as volumes;

use super::verify::Verify;
use super::volume_changes::{Accept, Adopt, Move, Snapshot, open};
use crate::context_folder::ContextFolder;
use crate::error::{Result, Usage};
use crate::output;
use hive_operations::invocation::args::Global;
use hive_operations::storage::conversion::Convert;
use hive_operations::storage::mirrored::reports::Asker;
use hive_operations::storage::mirrored::there;
use hive_operations::storage::transfer::{Export, Import};
use hive_operations::swarm::cluster::{Cluster, session};
use hive_operations::workloads::deployment::connected::Connected;
use hive_site::Stage;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Exits with status 1 if a replica is outdated or disconnected, a pool or volume \
     is over 90% full, or a host needs manual action. Run `hive doctor volumes` for repair steps."
)]
pub struct Volumes {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(subcommand)]
    pub command: Option<VolumesCommand>,
}

/// What is done with a volume.
#[derive(Debug, Subcommand)]
pub enum VolumesCommand {
    /// Compare the replicas of a volume while it stays online
    Verify(Verify),
    /// Move a replica to another host
    Move(Move),
    /// Continue with a lone or stale replica
    Accept(Accept),
    /// Recreate the swarm's records from the hosts' disks
    Adopt(Adopt),
    /// Replace a volume's data with a directory or Docker volume on another host, or with an archive
    Import(Import),
    /// Move the data of a local volume to a mirrored volume of the same name
    Convert(Convert),
    /// Copy a volume's data to an archive or another host
    Export(Export),
    /// Create, list, restore and delete snapshots
    #[command(subcommand)]
    Snapshot(Snapshot),
}

impl Volumes {
    /// Asks all hosts and the swarm.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let json = self.json;
        match self.command {
            None => open(global, |c| session::run(show(&c.private, c.stage, json))),
            Some(VolumesCommand::Verify(verify)) => verify.run(global, json),
            Some(VolumesCommand::Snapshot(list @ Snapshot::List { .. })) => {
                open(global, |context| list.run(context, json))
            }
            Some(_) if json => Err(Usage("this subcommand has no JSON output".into()).into()),
            Some(VolumesCommand::Move(command)) => open(global, |c| command.run(c)),
            Some(VolumesCommand::Accept(command)) => open(global, |c| command.run(c)),
            Some(VolumesCommand::Adopt(command)) => open(global, |c| command.run(c)),
            Some(VolumesCommand::Import(command)) => open(global, |c| command.run(c)),
            Some(VolumesCommand::Convert(command)) => open(global, |c| command.run(c)),
            Some(VolumesCommand::Export(command)) => open(global, |c| command.run(c)),
            Some(VolumesCommand::Snapshot(command)) => open(global, |c| command.run(c, false)),
        }
    }
}

async fn show(context: &ContextFolder, stage: &Stage, json: bool) -> Result<ExitCode> {
    let asker = Asker::of(context, stage)?;
    let records = async {
        let cluster = Cluster::connect(context, stage).await?;
        let mut connected = Connected::to_swarm(&cluster).await;
        there::all_records(&mut connected.swarm).await
    };
    let (reports, records) = tokio::join!(asker.ask(), records);
    let known = records.is_ok();
    let records = records
        .map_err(|error| {
            output::warn(&format!(
                "the swarm's records can't be read, so volumes that no host reports are not shown: {}",
                error.last_cause()
            ));
        })
        .ok();
    let all = volumes::volumes(&reports, records.as_ref());
    for (host, why) in &all.silent {
        output::warn(&format!("no volume status from {host}: {why}"));
    }
    match json {
        true => output::json("volumes", &all)?,
        false => {
            let text = volumes::text(&all);
            output::data(match text.is_empty() {
                true => "there is no mirrored volume\n",
                false => &text,
            })?;
        }
    }
    Ok(ExitCode::from(u8::from(!known || !all.is_content())))
}
