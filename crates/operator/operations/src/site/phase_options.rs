//! Options that several phases share.

use crate::site::names;

/// `-l` with hosts.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct HostLimit {
    /// Limit to these hosts, comma-separated
    #[arg(short = 'l', long = "limit-target", alias = "limit_target", value_name = "HOSTS", value_delimiter = ',', add = names::hosts())]
    pub names: Vec<String>,
}

/// `-l` with services.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct ServiceLimit {
    /// Limit to these services, comma-separated
    #[arg(short = 'l', long = "limit-target", alias = "limit_target", value_name = "SERVICES", value_delimiter = ',', add = names::services())]
    pub names: Vec<String>,
}

/// `-C`.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct Check {
    /// Show what would be done without doing it
    #[arg(
        short = 'C',
        long = "plan",
        visible_alias = "check-mode",
        alias = "check_mode"
    )]
    pub check: bool,
}

/// `-l` with networks.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct NetworkLimit {
    /// Limit to these networks, comma-separated
    #[arg(
        short = 'l',
        long = "limit-target",
        alias = "limit_target",
        value_name = "NETWORKS",
        value_delimiter = ','
    )]
    pub names: Vec<String>,
}

/// `-l` with volumes.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct VolumeLimit {
    /// Limit to these volumes, comma-separated
    #[arg(
        short = 'l',
        long = "limit-target",
        alias = "limit_target",
        value_name = "VOLUMES",
        value_delimiter = ','
    )]
    pub names: Vec<String>,
}
