//! `hive fault`: failures of local VMs.

use std::process::ExitCode;

use anyhow::anyhow;
use hive_operations::args::Global;
use hive_operations::site_folder::SiteFolder;
use hive_operations::{machines, names};
use hive_providers::qemu::Qemu;
use hive_providers::qemu::machine::How;
use hive_runner::fault;

use crate::error::{CommandError, Result};
use crate::output;

/// The faults.
#[derive(Debug, clap::Subcommand)]
pub enum Fault {
    /// Turn hosts off without a shutdown
    PowerCut(Hosts),
    /// Disconnect hosts from all others; ssh still reaches them
    Partition(Hosts),
    /// Reconnect or boot hosts, and wait until they are ready
    Restore {
        #[command(flatten)]
        hosts: Hosts,
        /// Do not wait for the hosts
        #[arg(long)]
        no_wait: bool,
    },
}

/// The hosts of a fault.
#[derive(Debug, clap::Args)]
pub struct Hosts {
    /// Hosts by full or short name
    #[arg(value_name = "HOST", required = true, add = names::hosts())]
    names: Vec<String>,
}

impl Fault {
    /// Injects or undoes the fault.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let (stage, context) = (folder.stage(global)?, &folder.context());
        let (Self::PowerCut(hosts) | Self::Partition(hosts) | Self::Restore { hosts, .. }) = &self;
        let mut hosts = machines::chosen(stage, &hosts.names)?;
        hosts.sort_by_key(|host| host.index);
        hosts.dedup();
        let names = hosts.iter().map(|host| host.short_name());
        let is_local =
            |name: &str| machines::are_here(context, stage) && context.machine(name).exists();
        if let Some(name) = names.clone().find(|name| !is_local(name)) {
            let error = CommandError::from(anyhow!("{name} is not a local VM"));
            return Err(error.hint("faults apply only to the VMs of `hive test` and `hive run`"));
        }
        for name in names {
            match self {
                Self::PowerCut(_) => {
                    fault::power_cut(context, name)?;
                    output::say(&format!("{name} is off"));
                }
                Self::Partition(_) => {
                    fault::partition(context, name)?;
                    output::say(&format!("{name} is partitioned"));
                }
                Self::Restore { .. } => {
                    fault::reconnect(context, name)?;
                }
            }
        }
        if let Self::Restore { no_wait, .. } = self {
            let how = How {
                fresh: false,
                accelerator: machines::default_accelerator()?,
            };
            let running = Qemu {
                context,
                stage,
                how,
            }
            .start(&hosts)?;
            if !no_wait {
                return machines::wait_until_ready(context, stage, running, false);
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}
