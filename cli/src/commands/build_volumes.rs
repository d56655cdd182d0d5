//! `hive build-volumes`: creates, grows or removes volumes.

use std::process::ExitCode;

use hive_operations::Phase;
use hive_operations::invocation::args::Global;
use hive_operations::storage::mirrored::waiting::Waiting;
use hive_operations::storage::volumes::{How, build};
use hive_operations::workflow::phases::{self, Options};

use super::phase_options::VolumeLimit;
use crate::error::Result;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Volumes with `driver` are created on every host. Mirrored volumes (`drbd`) are \
     recorded in the swarm, and the command waits for the hosts to create the replicas. Raising \
     `size` grows a mirrored volume; other attributes cannot change. An `nfs` volume gets \
     a directory or share on the cloud's file service or on `hive_nfs_server`. -D refuses to remove a \
     volume that is in use."
)]
pub struct BuildVolumes {
    #[command(flatten)]
    limit: VolumeLimit,
    /// Show the plan without applying it
    #[arg(short = 'C', long, visible_alias = "check-mode", alias = "check_mode")]
    plan: bool,
    /// Remove the volumes and their data
    #[arg(short = 'D', long)]
    destroy: bool,
    /// Give up the replicas on these hosts, whose disks are permanently lost; asks for confirmation
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    lost: Vec<String>,
    #[command(flatten)]
    waiting: Waiting,
    /// Print the plan as JSON
    #[arg(long, conflicts_with = "destroy")]
    json: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

impl BuildVolumes {
    /// Runs the phase.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let options = Options {
            check: self.plan,
            destroy: self.destroy,
            limit: self.limit.names,
            ..Options::default()
        };
        let how = How {
            lost: self.lost,
            waiting: self.waiting,
            json: self.json,
            yes: self.yes,
        };
        phases::run(global, Phase::BuildVolumes, options, |context| {
            build(context, &how)
        })
    }
}
