//! The `setup-hosts` phase: waits until all hosts are ready and form one swarm, and delivers seeds and settings.

mod clocks;
pub(super) mod zone_labels;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use hive_upgrade::client::Reported;

use crate::access::delivery::Delivery;
use crate::error::{CommandError, Result, Usage};
use crate::output;
use crate::provisioning::cloud;
use crate::repository::{self, alerts};
use crate::site::phase_context::Context;
use crate::site_status::{self, HostStatus};
use crate::workloads::deployment::missing_images;
use crate::workloads::zabbix;

/// How long hosts are listened to before what is missing is judged again though none of them said anything.
const PAUSE: Duration = Duration::from_secs(2);
/// How long a stage may take, in seconds.
pub const PATIENCE: u64 = 900;

/// Runs the phase with the default options.
pub fn phase(context: &Context<'_>) -> Result<()> {
    wait(context, PATIENCE, false)
}

/// Runs the phase, waiting up to `timeout` seconds, and prints the hosts.
pub fn wait(context: &Context<'_>, timeout: u64, json: bool) -> Result<()> {
    let stage = context.stage;
    for name in &context.options.limit {
        if stage.host(name).is_none() {
            return Err(Usage(format!("stage {} has no host `{name}`", stage.name)).into());
        }
    }
    if !context.options.check {
        crate::access::operators::accept(context, &[])?;
    }
    let since = Instant::now();
    let mut reported = Reported::default();
    let mut following = site_status::follow(&context.private, stage);
    let mut seeds = Delivery::default();
    let mut first_seen = BTreeMap::new();
    loop {
        let hosts = following.hosts();
        if seeds.update(context, &hosts)? {
            // The hosts' daemons have restarted, and their addresses may have changed.
            following = site_status::follow(&context.private, stage);
            continue;
        }
        let mut missing = missing(context, &hosts);
        missing.extend_from_slice(&seeds.pending);
        let lines = progress(&hosts, &missing, &mut first_seen, since.elapsed());
        for news in lines.iter().filter_map(|line| reported.filter(line)) {
            output::say(&news);
        }
        if missing.is_empty() && seeds.advance(context)? {
            continue;
        }
        if missing.is_empty() && seeds.revoke(context)? {
            following = site_status::follow(&context.private, stage);
            continue;
        }
        if missing.is_empty() {
            if context.options.limit.is_empty() {
                site_status::remember_swarm(&context.private, stage, &hosts)?;
            }
            if context.options.is_whole() {
                hive_seeds::growth::settle(&context.private, stage)?;
                zone_labels::set(context)?;
            }
            clocks::set(context);
            cloud::remove_seeds(context, &hosts);
            crate::workloads::images::registry::set_up(context)?;
            crate::hosts::roles::apply(context, &hosts)?;
            set_up_repository(context)?;
            pull_images(context, &hosts);
            return match json {
                true => output::json("hosts", &site_status::reports(&hosts)),
                false => output::data_detail(&site_status::text(&hosts)),
            };
        }
        if context.options.check || since.elapsed() > Duration::from_secs(timeout) {
            let when = match context.options.check {
                true => "now".to_owned(),
                false => format!("after {timeout} s"),
            };
            missing.extend(cloud::console_logs(context, &hosts));
            let error = anyhow::anyhow!(
                "stage {} is not set up {when}:\n{}",
                stage.name,
                missing.join("\n")
            );
            return Err(CommandError::from(error)
                .hint("the hosts keep trying; follow them with `hive status --watch`"));
        }
        following.wait(PAUSE);
    }
}

/// Gives new and reinstalled hosts the images of the deployed services, so that a failover needs no registry.
fn pull_images(context: &Context<'_>, hosts: &[HostStatus]) {
    let options = &context.options;
    if options.check || !options.tags.is_empty() || !hosts.iter().any(site_status::has_quorum) {
        return;
    }
    let errors = missing_images::pull(context).unwrap_or_else(|error| {
        vec![format!(
            "the hosts' images were not checked: {}",
            error.last_cause()
        )]
    });
    errors.iter().for_each(|error| output::warn(error));
}

/// What a new or reinstalled host needs for backups and monitoring.
fn set_up_repository(context: &Context<'_>) -> Result<()> {
    let options = &context.options;
    if options.check || !options.tags.is_empty() {
        return Ok(());
    }
    alerts::deploy(context, alerts::of(context)?.as_ref())?;
    let Some(host) = repository::own_repository(context.stage) else {
        return Ok(());
    };
    if repository::is_selected(context, host) {
        repository::config::resend(context, host)?;
    }
    zabbix::set_up(context, host)?;
    repository::update_kit(context);
    Ok(())
}

/// One line per pending host. A normal boot passes through states that read like errors, so a line of `missing` appears
/// only once it has lasted. `first_seen` has the time of each. Recovery advice waits for the timeout, except for a host
/// that has been removed.
fn progress(
    hosts: &[HostStatus],
    missing: &[String],
    first_seen: &mut BTreeMap<String, Duration>,
    elapsed: Duration,
) -> Vec<String> {
    const NORMAL_STEP: Duration = Duration::from_secs(120);
    let line = |line: &String| {
        let is_late = elapsed - *first_seen.entry(line.clone()).or_insert(elapsed) > NORMAL_STEP;
        let needs_operator = line.contains("this node was removed from the swarm");
        if is_late && (needs_operator || !site_status::advises_recovery(line)) {
            return Some(line.clone());
        }
        let host = hosts.iter().find(|host| line.starts_with(&host.host))?;
        Some(format!("waiting for {}", host.host))
    };
    missing.iter().filter_map(line).collect()
}

/// What keeps the stage, or the hosts of `-l`, from being set up.
fn missing(context: &Context<'_>, hosts: &[HostStatus]) -> Vec<String> {
    let limit = &context.options.limit;
    if limit.is_empty() {
        return site_status::missing(context.stage, hosts);
    }
    let named: Vec<_> = limit
        .iter()
        .filter_map(|name| context.stage.host(name))
        .collect();
    let waiting = hosts
        .iter()
        .filter(|host| named.iter().any(|n| n.name == host.host));
    waiting
        .filter(|host| !host.status.as_ref().is_some_and(|status| status.ready))
        .map(|host| format!("{} is not ready yet", host.host))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boot_details_appear_only_when_a_host_is_late() {
        let hosts = ["a.example", "b.example"].map(|name| HostStatus {
            host: name.into(),
            status: None,
            error: None,
        });
        let missing = ["a.example is not ready: Docker is not responding".to_owned()];
        let seen = &mut BTreeMap::new();
        let mut after = |seconds| progress(&hosts, &missing, seen, Duration::from_secs(seconds));
        // The machine took long to start, and Docker's turn has only begun.
        assert_eq!(after(300), ["waiting for a.example"]);
        assert_eq!(after(330), ["waiting for a.example"]);
        assert_eq!(after(430), missing);
    }

    #[test]
    fn a_slow_host_causes_no_advice_to_recover_or_rejoin() {
        let hosts = [HostStatus {
            host: "a".into(),
            status: None,
            error: None,
        }];
        let shown = |why: &str| {
            let missing = [format!("a is not ready: {why}")];
            let seen = &mut BTreeMap::from([(missing[0].clone(), Duration::ZERO)]);
            progress(&hosts, &missing, seen, Duration::from_secs(800)).concat()
        };
        for why in [
            "the swarm has lost quorum. If they are permanently lost, `hive recover a`",
            "Docker cannot use its swarm state (manager stopped); to join again: `hive rejoin a`",
            "if certificates expired while all were off, see docs/guide/recover/swarm.md",
        ] {
            assert_eq!(shown(why), "waiting for a");
        }
        let removed = "this node was removed from the swarm; to bring it back: `hive rejoin a`";
        assert!(shown(removed).ends_with(removed));
    }
}
