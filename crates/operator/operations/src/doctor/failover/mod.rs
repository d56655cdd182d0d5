//! `hive doctor failover`: fails each node of the real stage in turn, while a service writes to a scratch volume.

mod acknowledgments;
mod health;
mod report;
mod scratch;

use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use hive_inventory::seed::Member;
use hive_site::Host;

use super::run;
use crate::error::{CommandError, Result};
use crate::output;
use crate::site::phase_context::Context;
use crate::swarm::cluster::session;
use crate::swarm::{claim, confirmation};
use acknowledgments::{Listeners, count_lost, longest_pause};
pub use report::Report;
use report::{Round, Writer};

const POLL: Duration = Duration::from_secs(3);
/// Between reports of why a wait continues.
const PROGRESS: Duration = Duration::from_secs(120);
const BOOT_ID: [&str; 2] = ["cat", "/proc/sys/kernel/random/boot_id"];
const MACHINE: &str = "cd /sys/class/dmi/id; echo $(cat sys_vendor product_name), $(uname -r)";
/// Neither syncs nor unmounts. The delay lets ssh return.
const RESET: [&str; 4] = [
    "systemd-run",
    "sh",
    "-c",
    "sleep 2; echo b >/proc/sysrq-trigger",
];
const CLEAN: &str = "remove the scratch volume and its writer with `hive doctor failover --clean`";

/// The options of a rehearsal.
#[derive(Debug, clap::Args)]
#[group(id = "rehearsal")]
pub struct Options {
    /// Ask for each host's power to be cut instead of resetting it
    #[arg(long)]
    pull_plug: bool,
    /// Stop if a host or service has not recovered after this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 1800)]
    timeout: u32,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

impl Options {
    fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout.into())
    }
}

/// Runs the rehearsal, passes its report to `print` even if it stops early, and cleans up.
///
/// # Errors
/// The stage is degraded or does not recover, or a write is lost.
pub fn rehearse(
    context: &Context<'_>,
    options: &Options,
    print: impl FnOnce(&Report) -> Result<()>,
) -> Result<()> {
    session::run_part(confirm(context, options), || {
        "interrupted; nothing was changed".into()
    })?;
    let mut report = Report {
        hive: env!("CARGO_PKG_VERSION"),
        pull_plug: options.pull_plug,
        wireguard: context.stage.options.network.wireguard,
        ..Report::default()
    };
    let result = session::run_part(fail_each_host(context, options, &mut report), || {
        "interrupted".into()
    });
    report.passed = result.is_ok();
    let printed = print(&report);
    if let Err(error) = &result {
        // The cleanup may wait long for a host.
        output::say(&format!("stopping: {}", error.last_cause()));
    }
    match (result, clean(context, options)) {
        (Err(error), Err(_)) => Err(error.hint(CLEAN)),
        (result, cleaned) => result.and(cleaned).and(printed),
    }
}

/// Removes what a rehearsal has left.
pub fn clean(context: &Context<'_>, options: &Options) -> Result<()> {
    output::say("removing the scratch volume, which needs all hosts on");
    session::run_part(scratch::remove(context, options.timeout()), || {
        "interrupted".into()
    })
    .map_err(|error| error.hint(CLEAN))
}

async fn confirm(context: &Context<'_>, options: &Options) -> Result<()> {
    let name = context.stage.name.name();
    if context
        .stage
        .hosts()
        .iter()
        .filter(|host| host.member() == Some(Member::Manager))
        .count()
        < 3
    {
        let error = anyhow!("stage {name} has fewer than three managers, so it cannot fail over");
        return Err(CommandError::from(error).hint("use three servers, or two and a `witness`"));
    }
    let services = health::check(context).await.map_err(|error| {
        let is_leftover = error.text().contains(scratch::NAME);
        error
            .about(&format!("stage {name} is degraded; nothing was changed"))
            .hint(if is_leftover {
                CLEAN
            } else {
                "see `hive status` and `hive doctor volumes`"
            })
    })?;
    let mut consequence =
        format!("Each node of stage {name} will stop in turn, without a shutdown.");
    if !services.is_empty() {
        consequence += &format!(
            " These services will be interrupted, and lose what they have not synced: {}.",
            services.join(", ")
        );
    }
    let yes = options.yes;
    confirmation::ask_async(context.global, &consequence, name, yes).await
}

async fn fail_each_host(
    context: &Context<'_>,
    options: &Options,
    report: &mut Report,
) -> Result<()> {
    scratch::create(context, options.timeout()).await?;
    let rehearsal = Rehearsal {
        context,
        options,
        listeners: Listeners::start(context, context.stage.service_nodes()),
    };
    rehearsal.next_write().await?;
    rehearsal.recovery().await?;
    let mut remaining = Vec::from_iter(context.stage.hosts().iter().filter(|host| host.is_hive()));
    while !remaining.is_empty() {
        // Following the writer tests a failover in both directions.
        let writer = rehearsal.next_write().await?;
        let host = remaining.remove(
            remaining
                .iter()
                .position(|host| *host == writer)
                .unwrap_or(0),
        );
        report
            .rounds
            .push(rehearsal.round(host, host == writer).await?);
        let acknowledged = rehearsal.listeners.all();
        let read = async || scratch::read(context, rehearsal.next_write().await?).await;
        report.lost_writes = count_lost(
            &acknowledged,
            &wait("the writer's records", options.timeout(), read).await?,
        );
        report.acknowledged_writes = acknowledged.len();
        if report.lost_writes > 0 {
            let error = anyhow!(
                "acknowledged writes were lost when {} failed",
                host.short_name()
            );
            return Err(CommandError::from(error).hint("check your services' data, and whether a disk or controller ignores flushes; `hive support` collects the logs"));
        }
    }
    if !report
        .rounds
        .iter()
        .any(|round| matches!(round.writer, Writer::Moved))
    {
        let error = anyhow!("the writer never moved to another host, so no failover was shown");
        return Err(
            CommandError::from(error).hint("the hosts may restart too quickly; use --pull-plug")
        );
    }
    Ok(())
}

struct Rehearsal<'a> {
    context: &'a Context<'a>,
    options: &'a Options,
    listeners: Listeners,
}

impl<'a> Rehearsal<'a> {
    async fn round(&self, host: &Host, has_writer: bool) -> Result<Round> {
        let (context, name, timeout) = (self.context, host.short_name(), self.options.timeout());
        let machine = run(context, host, &["sh", "-c", MACHINE]).await?;
        let boot = run(context, host, &BOOT_ID).await?;
        claim::before_change(context.global)?;
        let start = Instant::now();
        if self.options.pull_plug {
            output::say(&format!("Cut the power of {name} now."));
            wait("the power failure", timeout, async || {
                match run(context, host, &BOOT_ID).await {
                    Ok(current) if current == boot => {
                        Err(anyhow!("{name} is still running").into())
                    }
                    _ => Ok(()),
                }
            })
            .await?;
            self.next_write().await?;
            output::say(&format!("The writer runs. Power {name} on."));
        } else {
            output::say(&format!("resetting {name}"));
            run(context, host, &RESET).await?;
        }
        wait(&format!("{name} to boot"), timeout, async || {
            match run(context, host, &BOOT_ID).await? == boot {
                true => Err(anyhow!("it has not restarted").into()),
                false => Ok(()),
            }
        })
        .await?;
        self.recovery().await?;
        let recovery_seconds = start.elapsed().as_secs_f64();
        let writer = match (has_writer, self.next_write().await? == host) {
            (false, _) => Writer::Elsewhere,
            (true, false) => Writer::Moved,
            (true, true) => Writer::Stayed,
        };
        let pause_seconds = longest_pause(&self.listeners.all(), start).as_secs_f64();
        output::say(&format!(
            "{name} is back; the writer paused for {pause_seconds:.1} s"
        ));
        Ok(Round {
            host: host.index,
            machine: machine.trim().into(),
            writer,
            pause_seconds,
            recovery_seconds,
        })
    }

    async fn recovery(&self) -> Result<()> {
        wait(
            "the stage to be healthy",
            self.options.timeout(),
            async || health::check(self.context).await.map(drop),
        )
        .await
    }

    /// Waits for a new acknowledgment, and returns its host.
    async fn next_write(&self) -> Result<&'a Host> {
        let start = Instant::now();
        wait("the writer", self.options.timeout(), async || {
            let index = self
                .listeners
                .last()
                .filter(|last| last.time > start)
                .map(|last| last.host);
            let host = self
                .context
                .stage
                .hosts()
                .iter()
                .find(|host| Some(host.index) == index);
            Ok(host.with_context(|| {
                format!("it acknowledges no write; see `hive ps {}`", scratch::NAME)
            })?)
        })
        .await
    }
}

/// Repeats `attempt` until it succeeds.
async fn wait<T>(what: &str, timeout: Duration, attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
    let (start, mut reported) = (Instant::now(), Instant::now());
    loop {
        match attempt().await {
            Ok(value) => return Ok(value),
            Err(error) if start.elapsed() >= timeout => {
                return Err(error.about(&format!("waited {} s for {what}", timeout.as_secs())));
            }
            Err(error) if reported.elapsed() >= PROGRESS => {
                output::say(&format!("  waiting for {what}: {}", error.last_cause()));
                reported = Instant::now();
            }
            Err(_) => {}
        }
        tokio::time::sleep(POLL).await;
    }
}
