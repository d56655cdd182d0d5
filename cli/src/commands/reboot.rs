//! `hive reboot`: a rolling restart.

use std::collections::BTreeMap;
use std::fs;
use std::process::ExitCode;

use hive_operations::hosts::upgrade::rollout::{Options, Rollout};
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;

use crate::context_folder::write;
use crate::error::Result;

/// In the stage's directory during a run: the boot that each host is to end.
const PROGRESS: &str = "reboot.json";

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Each host is drained and rebooted only when the swarm and every volume can spare it. \
     After an interruption, the same command continues with the remaining hosts."
)]
pub struct Reboot {
    #[command(flatten)]
    options: Options,
}

impl Reboot {
    /// Reboots the hosts.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let mut rollout = Rollout::open(global, &folder, &self.options)?;
        let path = rollout.context.private.path(PROGRESS);
        let current: BTreeMap<_, _> = rollout
            .selected
            .iter()
            .map(|name| (name.clone(), rollout.boot_id(name)))
            .collect();
        let saved: BTreeMap<String, String> =
            serde_json::from_slice(&fs::read(&path).unwrap_or_default()).unwrap_or_default();
        let resumes = saved.keys().eq(current.keys())
            && saved.iter().any(|(name, boot)| current[name] == *boot);
        let boots = if resumes { saved } else { current };
        for (name, boot_id) in &boots {
            rollout.add(name, boot_id.clone(), None);
        }
        if rollout.confirm("reboot")? {
            write(&path, 0o644, &serde_json::to_vec(&boots)?)?;
            rollout.run(0)?;
            // A concurrent run may have removed it.
            drop(fs::remove_file(path));
        }
        Ok(ExitCode::SUCCESS)
    }
}
