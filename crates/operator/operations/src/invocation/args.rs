//! Options that every command accepts.

use std::path::PathBuf;

use clap_complete::engine::{ArgValueCandidates, CompletionCandidate};
use hive_site::{StageName, Subnet};

/// Options of every command.
#[derive(Debug, Clone, Default, clap::Args)]
#[command(next_help_heading = "Global options")]
pub struct Global {
    /// Site directory [default: the nearest directory with an inventory, from the current one up]
    #[arg(
        short,
        long,
        alias = "root_dir",
        env = "HIVE_ROOT_DIR",
        value_name = "DIR",
        global = true
    )]
    pub root_dir: Option<PathBuf>,
    /// Stage: private, staging or production [default: the `stage` variable, else private]
    #[arg(short, long, env = "HIVE_STAGE", value_name = "STAGE", global = true, add = stages())]
    pub stage: Option<StageName>,
    /// Inventory directory; must precede the subcommand [default: inventory in the site directory]
    #[arg(short, long, alias = "inventory_path", value_name = "DIR")]
    pub inventory_path: Option<PathBuf>,
    /// Directory for the stage's keys, ssh files and images [default: .hive/STAGE]
    #[arg(short, long, alias = "context_dir", value_name = "DIR", global = true)]
    pub context_dir: Option<PathBuf>,
    /// Directory for temporary files [default: /var/tmp/hive]
    #[arg(
        short = 'W',
        long,
        alias = "temp_dir",
        value_name = "DIR",
        global = true
    )]
    pub temp_dir: Option<PathBuf>,
    /// Ignored; accepted for compatibility with hive-builder
    #[arg(
        short = 'P',
        long,
        alias = "playbooks_dir",
        value_name = "DIR",
        global = true,
        hide = true
    )]
    pub playbooks_dir: Option<PathBuf>,
    /// Print more detail
    #[arg(short, long, global = true)]
    pub verbose: bool,
    /// Cache directory for packages and build steps [default: ~/.cache/hive]
    #[arg(long, env = "HIVE_CACHE", value_name = "DIR", global = true)]
    pub cache: Option<PathBuf>,
    /// The subnets that [`crate::workflow::zones`] chose for a stage that does not exist yet.
    #[arg(skip)]
    pub default_subnets: Vec<Subnet>,
    /// What higher layers have granted this command, by type: its claim to the stage, and the plan that was confirmed.
    #[arg(skip)]
    pub grants: http::Extensions,
}

impl Global {
    /// The same options for work that has one more grant.
    pub(crate) fn with<T: Clone + Send + Sync + 'static>(&self, grant: T) -> Self {
        let mut global = self.clone();
        global.grants.insert(grant);
        global
    }
}

/// The three stages.
pub fn stages() -> ArgValueCandidates {
    ArgValueCandidates::new(|| {
        StageName::ALL
            .iter()
            .map(|stage| CompletionCandidate::new(stage.name()))
            .collect()
    })
}
