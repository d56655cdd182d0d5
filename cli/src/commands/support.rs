//! `hive support`: one archive with the state and journals of the hosts.

use std::path::PathBuf;
use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_ssh::support;
use hive_upgrade::client::in_parallel;

use super::phase_options::HostLimit;
use crate::context_folder::write;
use crate::error::{Result, Usage};
use crate::{output, remote, ssh_files};

const CONNECT_TIMEOUT: u64 = 20;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Needs only ssh, so it works without quorum. Seeds, keys, service definitions and service logs \
     are not collected. Exits with status 1 if a host is unreachable; the archive then has the others."
)]
pub struct Support {
    /// Write the archive to this file
    #[arg(
        short,
        long,
        value_name = "FILE",
        default_value = "hive-support.tar.gz"
    )]
    output: PathBuf,
    #[command(flatten)]
    limit: HostLimit,
}

impl Support {
    /// Queries all hosts at once.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let mut hosts = Vec::new();
        for name in &self.limit.names {
            let unknown = || Usage(format!("stage {} has no host `{name}`", stage.name));
            hosts.push(stage.host(name).ok_or_else(unknown)?);
        }
        if hosts.is_empty() {
            hosts.extend(stage.hosts());
        }
        let config = ssh_files::config_file(&folder.context());
        let results = in_parallel(&hosts, |host| {
            let shell = ["sudo", "-n", "sh"];
            support::collect(remote::on_host(
                &config,
                &host.name,
                CONNECT_TIMEOUT,
                &shell,
            ))
        });
        let is_complete = results.iter().all(|result| result.is_ok());
        let mut reports = Vec::new();
        for (host, result) in hosts.iter().zip(results) {
            let files = result.unwrap_or_else(|error| {
                output::warn(&format!("{} is unreachable: {error}", host.name));
                vec![("error.txt", format!("{error}\n"))]
            });
            reports.push((host.short_name(), files));
        }
        let path = std::path::absolute(&self.output)?;
        write(&path, 0o600, &support::archive(&reports)?)?;
        output::say(&format!("Wrote {}", self.output.display()));
        Ok(ExitCode::from(u8::from(!is_complete)))
    }
}
