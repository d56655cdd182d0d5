//! `hive flash`: the installer and seeds on a USB drive.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, anyhow};
use hive_builder::media::drives::{self, Drive};
use hive_operations::invocation::args::Global;
use hive_operations::invocation::progress::Reporter;
use hive_operations::provisioning::install_media;
use hive_operations::provisioning::machines::chosen;
use hive_operations::site::site_folder::SiteFolder;

use crate::error::{CommandError, Result};
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Bakes the installer if needed, erases the drive, and verifies it by reading it back. Mounted drives and \
    system disks are refused. The drive then holds the hosts' private keys."
)]
pub struct Flash {
    /// The whole drive, such as /dev/sdb; without it, list removable drives
    device: Option<PathBuf>,
    /// Include only these hosts' seeds
    #[arg(value_name = "HOST")]
    hosts: Vec<String>,
    /// Do not ask for confirmation
    #[arg(short, long, requires = "device")]
    yes: bool,
    /// Accept a drive that is neither removable nor attached by USB
    #[arg(long, requires = "device")]
    allow_fixed: bool,
    /// Print the list of drives as JSON
    #[arg(long, conflicts_with = "device")]
    json: bool,
}

impl Flash {
    /// Lists drives or writes one.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let Some(device) = &self.device else {
            return list(self.json).map(|()| ExitCode::SUCCESS);
        };
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let hosts = chosen(stage, &self.hosts)?;
        let drive = install_media::drive(device)?;
        if !drive.is_removable() && !self.allow_fixed {
            return Err(CommandError::from(anyhow!(
                "{} is not a removable drive",
                device.display()
            ))
            .hint("`hive flash` lists removable drives; pass --allow-fixed to use this one"));
        }
        install_media::check_usb_support(stage)?;
        let file = install_media::claim(global, &drive, self.yes)?;
        install_media::seeded_iso(global, &folder, stage, &hosts)?
            .write_drive(&file, &Reporter::new())
            .with_context(|| install_media::cannot_write(device))?;
        install_media::report(device, stage, &hosts);
        Ok(ExitCode::SUCCESS)
    }
}

fn list(json: bool) -> Result<()> {
    let drives = drives::removable()?;
    if json {
        return output::json("flash", &drives);
    }
    if drives.is_empty() {
        output::say("No removable drives found. Plug in a USB drive and try again.");
        return Ok(());
    }
    let row = |drive: &Drive| {
        vec![
            drive.path.display().to_string(),
            output::size(drive.size),
            drive.model.clone().unwrap_or_default(),
            drive
                .check()
                .map_or_else(|why| why.to_string(), |()| "available".to_owned()),
        ]
    };
    let rows: Vec<_> = drives.iter().map(row).collect();
    output::data(&output::table(
        &["DEVICE", "SIZE", "MODEL", "STATUS"],
        &rows,
    ))
}
