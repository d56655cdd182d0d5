//! `hive setup-hosts`: wait until every host is ready and all hives are in one swarm. Nothing is
//! installed: baked hosts bring everything with them.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use hive_roles::hosts::addons;

use super::phase_options::{Check, HostLimit};
use crate::args::Global;
use crate::error::{CommandError, Result, Usage};
use crate::output;
use crate::phases::{self, Context, Options};
use crate::site_status::{self, HostStatus};
use crate::upgrade::seeds::Delivery;

/// How long hosts are listened to before what is missing is judged again though none of them said anything.
const PAUSE: Duration = Duration::from_secs(2);
/// How long a stage may take, in seconds.
const PATIENCE: u64 = 900;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(after_help = "Delivers changed seeds to running hosts. \
     Exits with status 0 once all hosts are ready and form one swarm, and 1 on \
     timeout. With -l, only the named hosts must be ready. With -C, checks once and exits with \
     status 1 if anything is missing.")]
pub struct SetupHosts {
    /// Stop waiting after this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = PATIENCE)]
    timeout: u64,
    /// Print the hosts as JSON at the end
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    limit: HostLimit,
    #[command(flatten)]
    check: Check,
    /// Apply only these roles: addon, addon2
    #[arg(short = 'T', long, value_name = "STEPS", value_delimiter = ',')]
    tags: Vec<String>,
}

impl SetupHosts {
    /// Runs the phase.
    ///
    /// # Errors
    /// The hosts were not all joined and healthy in time; the error says what was missing last.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        if self
            .tags
            .iter()
            .any(|tag| !addons::ROLES.contains(&tag.as_str()))
        {
            output::warn(
                "-T has no effect for steps other than addon and addon2: they are part of the image",
            );
        }
        let options = Options {
            check: self.check.check,
            limit: self.limit.names,
            tags: self.tags,
            ..Options::default()
        };
        let (timeout, json) = (self.timeout, self.json);
        phases::run(global, "setup-hosts", options, |context| {
            wait(context, timeout, json)
        })
    }

    /// What `hive all` does.
    ///
    /// # Errors
    /// As [`Self::run`].
    pub fn phase(context: &Context<'_>) -> Result<()> {
        wait(context, PATIENCE, false)
    }
}

fn wait(context: &Context<'_>, timeout: u64, json: bool) -> Result<()> {
    let stage = context.stage;
    for name in &context.options.limit {
        if stage.host(name).is_none() {
            return Err(Usage(format!("stage {} has no host `{name}`", stage.name)).into());
        }
    }
    let since = Instant::now();
    let mut told = Vec::new();
    let mut following = site_status::follow(&context.private, stage);
    let mut seeds = Delivery::default();
    loop {
        let hosts = following.hosts();
        if seeds.update(context, &hosts)? {
            // The hosts' daemons have restarted, and their addresses may have changed.
            following = site_status::follow(&context.private, stage);
            continue;
        }
        let mut missing = missing(context, &hosts);
        missing.extend_from_slice(&seeds.pending);
        let lines = progress(&hosts, &missing, since.elapsed());
        for news in lines.iter().filter(|line| !told.contains(*line)) {
            output::say(news);
        }
        if missing.is_empty() && seeds.revoke(context)? {
            following = site_status::follow(&context.private, stage);
            continue;
        }
        if missing.is_empty() {
            if context.options.limit.is_empty() {
                site_status::remember_swarm(&context.private, stage, &hosts)?;
            }
            crate::images::registry::set_up(context)?;
            crate::roles::hosts::apply(context, &hosts)?;
            crate::repository::set_up(context)?;
            return match json {
                true => output::json("hosts", &site_status::reports(&hosts)),
                false => output::data(&site_status::text(&hosts)),
            };
        }
        if context.options.check || since.elapsed() > Duration::from_secs(timeout) {
            let when = match context.options.check {
                true => "now".to_owned(),
                false => format!("after {timeout} s"),
            };
            let error = anyhow::anyhow!(
                "stage {} is not set up {when}:\n{}",
                stage.name,
                missing.join("\n")
            );
            return Err(CommandError::from(error)
                .hint("the hosts keep trying; follow them with `hive status --watch`"));
        }
        told = lines;
        following.wait(PAUSE);
    }
}

/// One line per pending host. A normal boot passes through states that read like errors, so the
/// details in `missing` appear only once it is late. Recovery advice waits for the timeout, except
/// for a host that has been removed.
fn progress(hosts: &[HostStatus], missing: &[String], elapsed: Duration) -> Vec<String> {
    const NORMAL_BOOT: Duration = Duration::from_secs(120);
    let is_late = elapsed > NORMAL_BOOT;
    let line = |line: &String| {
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
        let after = |seconds| progress(&hosts, &missing, Duration::from_secs(seconds));
        assert_eq!(after(30), ["waiting for a.example"]);
        assert_eq!(after(300), missing);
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
            progress(&hosts, &missing, Duration::from_secs(800)).concat()
        };
        for why in [
            "the swarm has lost quorum. If they are permanently lost, `hive recover a`",
            "Docker cannot use its swarm state (manager stopped); to join again: `hive rejoin a`",
            "if certificates expired while all were off, see docs/guide/swarm.md",
        ] {
            assert_eq!(shown(why), "waiting for a");
        }
        let removed = "this node was removed from the swarm; to bring it back: `hive rejoin a`";
        assert!(shown(removed).ends_with(removed));
    }
}
