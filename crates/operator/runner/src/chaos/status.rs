//! What `hive status` reports as wrong.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use hive_inventory::node::{NO_TIME_SERVER, NodeStatus};
use serde::Deserialize;

use crate::copy::TestCopy;
use crate::failover::is_synced;

#[derive(Deserialize)]
struct Status {
    hosts: Vec<Host>,
    services: Services,
}

#[derive(Deserialize)]
struct Host {
    host: String,
    status: Option<NodeStatus>,
}

#[derive(Deserialize)]
struct Services {
    problems: Vec<Problem>,
    error: Option<String>,
}

#[derive(Deserialize)]
struct Problem {
    service: String,
}

/// A host's notices, and its replicas that are not in order. Hosts without a route out report [`NO_TIME_SERVER`] some
/// time after each boot, which must not pass for the report of an outage.
pub fn of_host(status: &NodeStatus) -> impl Iterator<Item = String> {
    let volumes = status.volumes.iter().flat_map(|report| &report.volumes);
    let degraded = volumes.filter(|(_, volume)| {
        volume.trouble.is_some() || (volume.part == "copy" && !is_synced(volume))
    });
    let notices = status.notices.iter().chain(&status.waiting_for).cloned();
    notices
        .filter(|text| !text.starts_with(NO_TIME_SERVER))
        .chain(degraded.map(|(name, _)| format!("volume {name} is degraded")))
        .map(|text| format!("{}: {text}", status.host))
}

/// The arguments of the `hive volumes accept` commands that `problems` advise, one for each volume.
pub fn accept_commands(problems: &BTreeSet<String>) -> Vec<String> {
    let quoted = problems
        .iter()
        .flat_map(|problem| problem.split('`').skip(1).step_by(2));
    let commands = quoted
        .filter_map(|text| text.strip_prefix("hive "))
        .filter(|text| text.starts_with("volumes accept "));
    let by_volume = BTreeMap::from_iter(
        commands.map(|command| (command.split(' ').nth(2), command.to_owned())),
    );
    by_volume.into_values().collect()
}

pub async fn problems(copy: &TestCopy) -> Result<BTreeSet<String>> {
    let mut command = tokio::process::Command::from(copy.command(&copy.hive()));
    let output = command
        .args(["status", "--json"])
        .kill_on_drop(true)
        .output()
        .await?;
    let failure = || {
        format!(
            "`hive status` failed: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        )
    };
    let Status { hosts, services } =
        serde_json::from_slice(&output.stdout).with_context(failure)?;
    let mut problems = BTreeSet::from_iter(services.error);
    problems.extend((!output.status.success()).then(|| output.status.to_string()));
    problems.extend(
        services
            .problems
            .iter()
            .map(|problem| format!("service {} lacks tasks", problem.service)),
    );
    for Host { host, status } in &hosts {
        match status {
            Some(status) => problems.extend(of_host(status)),
            None => problems.extend([format!("{host} is unreachable")]),
        }
    }
    Ok(problems)
}
