//! `hive addons`: what the addon roles changed in `/etc`.

use std::collections::BTreeMap;
use std::process::ExitCode;

use hive_layers::Name;
use hive_operations::hosts::roles;
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::swarm::confirmation;
use hive_operations::workflow::phases::Context;
use hive_roles::hosts::Remote;

use super::phase_options::HostLimit;
use crate::error::Result;
use crate::{output, ssh_files};

/// Subcommands.
#[derive(Debug, clap::Subcommand)]
pub enum Addons {
    /// List the paths that addon roles created, modified or removed
    #[command(visible_alias = "list")]
    Ls {
        #[command(flatten)]
        limit: HostLimit,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Revert those changes and delete the addon layer
    Reset {
        #[command(flatten)]
        limit: HostLimit,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

impl Addons {
    /// Runs the subcommand.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let mut context = Context::outside_phase(global, &folder)?;
        let (Self::Ls { limit, .. } | Self::Reset { limit, .. }) = &self;
        context.options.limit.clone_from(&limit.names);
        let config = &ssh_files::config_file(&context.private);
        let mut paths: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for host in roles::selected(&context)? {
            let layers = Remote {
                config,
                host: &host.name,
            }
            .layers()?;
            if let Some(layer) = layers.iter().find(|layer| layer.name == Name::Addon) {
                paths.insert(
                    &host.name,
                    layer
                        .paths
                        .iter()
                        .map(|path| format!("/etc/{path}"))
                        .collect(),
                );
            }
        }
        match self {
            Self::Ls { json: true, .. } => output::json("addons", &paths)?,
            _ if paths.is_empty() => output::say("No host has an addon layer."),
            Self::Ls { .. } => {
                let rows = paths.iter().flat_map(|(host, paths)| {
                    paths
                        .iter()
                        .map(|path| vec![host.to_string(), path.escape_debug().to_string()])
                });
                output::data(&output::table(&["HOST", "PATH"], &Vec::from_iter(rows)))?;
            }
            Self::Reset { yes, .. } => {
                let hosts = Vec::from_iter(paths.into_keys());
                confirmation::ask(
                    global,
                    &format!(
                        "This reverts the addon roles' changes to /etc on {}.",
                        hosts.join(", ")
                    ),
                    "reset",
                    yes,
                )?;
                for host in hosts {
                    Remote { config, host }.reset_addons()?;
                    output::say(&format!(
                        "{host}: reset; running daemons keep their configuration until they restart"
                    ));
                }
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}
