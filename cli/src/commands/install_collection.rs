//! `hive install-collection`.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workloads::roles;

use crate::error::Result;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Installs the collections of requirements.yml and collections/requirements.yml into .collections. \
    Also installs ansible.posix, community.crypto, community.docker and community.general if Ansible lacks them."
)]
pub struct InstallCollection {}

impl InstallCollection {
    /// Runs `ansible-galaxy`.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        roles::ansible(&folder, &folder.variables).install_collections()?;
        Ok(ExitCode::SUCCESS)
    }
}
