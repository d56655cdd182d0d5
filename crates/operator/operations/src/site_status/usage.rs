//! Queries and prints the CPU and memory usage of a stage.

use std::cmp::Reverse;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use hive_inventory::usage::{HostUsage, StageUsage};
use hive_site::Stage;
use tokio::process::Command;

use super::{CONNECT, NEVER_STARTED};
use crate::context_folder::ContextFolder;
use crate::error::Result;
use crate::{output, remote, ssh_files};

/// How often the hosts measure.
pub const INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(12);

/// Queries all hosts at once.
pub fn query(context: &ContextFolder, stage: &Stage) -> Result<StageUsage> {
    let (known, config) = (ssh_files::hosts(context)?, ssh_files::config_file(context));
    let (started, others): (Vec<_>, Vec<_>) = stage
        .hosts()
        .iter()
        .partition(|host| known.contains(&host.name));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut usage = runtime.block_on(of_hosts(
        &config,
        started.iter().map(|host| host.name.as_str()),
    ));
    usage.errors.extend(
        others
            .iter()
            .map(|host| (host.short_name().to_owned(), NEVER_STARTED.to_owned())),
    );
    Ok(usage)
}

pub(super) async fn of_hosts(config: &Path, hosts: impl Iterator<Item = &str>) -> StageUsage {
    let reports = hosts.map(|host| async move {
        (
            host.split('.').next().unwrap_or(host).to_owned(),
            of_host(config, host).await,
        )
    });
    join_all(reports).await.into_iter().collect()
}

async fn of_host(config: &Path, host: &str) -> Result<HostUsage, String> {
    let ssh = remote::on_host(config, host, CONNECT, &["hived", "usage"]);
    let output = tokio::time::timeout(
        TIMEOUT,
        Command::from(remote::kept(&ssh))
            .kill_on_drop(true)
            .output(),
    )
    .await
    .map_err(|_| format!("no response within {} s", TIMEOUT.as_secs()))?
    .map_err(|error| ssh.start_error(error).to_string())?;
    let errors = String::from_utf8_lossy(&output.stderr);
    match output.status.code() {
        Some(0) => serde_json::from_slice(&output.stdout)
            .map_err(|error| format!("invalid response: {error}")),
        _ => Err(errors
            .trim()
            .lines()
            .next_back()
            .unwrap_or("ssh failed")
            .to_owned()),
    }
}

/// A table of the hosts, and one of the services with the largest first.
pub fn text(usage: &StageUsage) -> String {
    let hosts = usage.hosts.iter().map(|(name, host)| {
        vec![
            name.clone(),
            format!("{:.2} of {}", host.cpu, host.cpu_total),
            format!(
                "{} of {}",
                output::size(host.memory),
                output::size(host.memory_total)
            ),
            output::size(host.memory_spare),
        ]
    });
    let mut services = Vec::from_iter(&usage.services);
    services.sort_by_key(|(_, service)| Reverse(service.memory));
    let services = services.into_iter().map(|(name, service)| {
        let hosts = usage
            .hosts
            .iter()
            .filter(|(_, host)| host.services.contains_key(name));
        vec![
            name.clone(),
            service.tasks.to_string(),
            format!("{:.2}", service.cpu),
            output::size(service.memory),
            Vec::from_iter(hosts.map(|(host, _)| host.as_str())).join(", "),
        ]
    });
    format!(
        "{}\n{}",
        output::table(&["HOST", "CPUS", "MEMORY", "SPARE"], &Vec::from_iter(hosts)),
        output::table(
            &["SERVICE", "TASKS", "CPUS", "MEMORY", "HOSTS"],
            &Vec::from_iter(services)
        ),
    )
}
