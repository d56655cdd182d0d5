//! The swarm that a command works on, and its [`tasks`].

pub mod kills;
pub mod rows;
pub mod tasks;

pub use hive_ssh::cluster::{Cluster, Hijacked, Link, everyone, json, session};

use crate::error::Result;
use crate::invocation::args::Global;
use crate::site::site_folder::SiteFolder;

/// The swarm of the stage that the options mean.
pub async fn of_stage(global: &Global) -> Result<Cluster> {
    let folder = SiteFolder::open(global)?;
    let stage = folder.stage(global)?;
    let context = folder.context();
    Cluster::connect(&context, stage).await
}
