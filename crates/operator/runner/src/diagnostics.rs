//! Saves consoles and journals after a failure.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::future::join_all;
use hive_context::context_folder::ContextFolder;
use hive_context::output;
use hive_qemu::Vm;
use hive_site::{Host, Stage};
use hive_ssh::{remote, ssh_files};
use tokio::time::timeout;

use crate::process;

const JOURNAL: &str = "sudo -n journalctl --merge --no-pager -o short-iso-precise -n 20000";
const CONNECT_SECONDS: u64 = 30;
const TIMEOUT: Duration = Duration::from_secs(120);

/// Saves what is available. A host that is off has only a console.
pub async fn save(context: &ContextFolder, stage: &Stage, directory: &Path) {
    let hosts = stage.hosts().iter().map(Host::short_name);
    join_all(hosts.map(async |host| {
        if let Err(error) = save_host(context, host, directory).await {
            output::warn(&format!("the logs of {host} are incomplete: {error:#}"));
        }
    }))
    .await;
}

async fn save_host(context: &ContextFolder, host: &str, directory: &Path) -> Result<()> {
    let console = context.machine(host).join("serial.log");
    if console.exists() {
        fs::copy(console, directory.join(format!("{host}.console.log")))?;
    }
    if Vm::runs_in(&context.machine(host))? {
        let ssh = remote::on_host(
            &ssh_files::config_file(context),
            host,
            CONNECT_SECONDS,
            &[JOURNAL],
        );
        let log = directory.join(format!("{host}.journal.log"));
        let status = timeout(TIMEOUT, process::run(ssh.command(), &log, false)).await??;
        ensure!(status.success(), "ssh failed ({status})");
    }
    Ok(())
}
