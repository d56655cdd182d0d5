//! `hive status`: how the hosts are, as they say themselves, and since when one is silent.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use hive_operations::hosts::roles;
use hive_operations::hosts::upgrade::outdated::Notices;
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::site_status::{self, HostStatus, alerts, failover, services};
use hive_operations::storage::mirrored::reports;
use hive_operations::workflow::phases::Context;
use hive_site::Stage;
use hive_storage::status as volumes;

use crate::error::Result;
use crate::{output, ssh_files};

/// How long `--watch` listens before it judges again though no host said anything.
const PAUSE: Duration = Duration::from_secs(2);
/// How long `--watch` reuses the state of the services, since it costs a login.
const SERVICES_MAX_AGE: Duration = Duration::from_secs(10);
/// What clears a terminal and puts the cursor in its corner (ECMA-48).
pub(super) const CLEAR: &str = "\x1b[H\x1b[2J\x1b[3J";

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Exits with status 1 if a host is not ready or unreachable, or if the nodes are not in one swarm. \
     Services that lack replicas or cannot fail over are listed as problems, followed by the alert conditions that hold. These do not change the exit status."
)]
pub struct Status {
    /// Print the status as JSON
    #[arg(long)]
    json: bool,
    /// Refresh continuously; if output is not a terminal, print only changes
    #[arg(short, long)]
    watch: bool,
}

impl Status {
    /// Asks all hosts at once.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let context = folder.context();
        let is_offline_copy = folder.test_copy()?.is_some_and(|copy| !copy.online);
        let mut shown = String::new();
        let mut following = self.watch.then(|| site_status::follow(&context, stage));
        let mut outdated = Notices::default();
        let mut checked: Option<(
            Instant,
            (services::Report, failover::Report),
            alerts::Report,
        )> = None;
        loop {
            let mut hosts = match &mut following {
                Some(following) => following.hosts(),
                None => site_status::ask(&context, stage)?,
            };
            if is_offline_copy {
                site_status::ignore_clocks(&mut hosts);
            }
            let site = Context::outside_phase(global, &folder)?;
            // These compare the hosts with settings and keys that only administrators have.
            if !ssh_files::is_restricted(&ssh_files::config_file(&context)) {
                roles::note_pending(&site, &mut hosts);
                outdated.add_to(&site, &mut hosts);
            }
            let content = site_status::missing(stage, &hosts).is_empty();
            if content {
                site_status::remember_swarm(&context, stage, &hosts)?;
            }
            checked.take_if(|(time, ..)| time.elapsed() > SERVICES_MAX_AGE);
            let (_, (services, failover), alerts) = checked.get_or_insert_with(|| {
                let mut alerts = alerts::Report::default();
                let report = std::thread::scope(|scope| {
                    scope.spawn(|| alerts = alerts::Report::query(&context, stage, &hosts));
                    services::Report::query_with_failover(&context, &hosts)
                });
                (Instant::now(), report, alerts)
            });
            let text = match self.json {
                true => output::json_members([
                    ("hosts", serde_json::to_value(site_status::reports(&hosts))?),
                    ("services", serde_json::to_value(&*services)?),
                    ("failover", serde_json::to_value(&*failover)?),
                    ("alerts", serde_json::to_value(&*alerts)?),
                ])?,
                false => overview(stage, &hosts, services, failover, alerts),
            };
            let Some(following) = &mut following else {
                output::data(&text)?;
                return Ok(ExitCode::from(u8::from(!content)));
            };
            if text != shown {
                let clear = output::is_terminal() && !self.json;
                output::data(if clear { CLEAR } else { "" })?;
                output::data(&text)?;
                shown = text;
            }
            following.wait(PAUSE);
        }
    }
}

/// Table and notes, and in one line whether the stage is what it is to be.
fn overview(
    stage: &Stage,
    hosts: &[HostStatus],
    services: &services::Report,
    failover: &failover::Report,
    alerts: &alerts::Report,
) -> String {
    let mut text = site_status::text(hosts);
    text.extend(
        stage
            .witness()
            .map(|host| format!("{} is the witness\n", host.name)),
    );
    if let [node] = Vec::from_iter(stage.service_nodes())[..] {
        let name = &node.name;
        text.push_str(&format!(
            "only {name} runs services, so the stage has no failover\n"
        ));
    }
    let vips = site_status::vips_text(&site_status::vips(hosts));
    if !vips.is_empty() {
        text.push_str(&format!("\n{vips}"));
    }
    let reports = reports::without_membership(reports::of_statuses(hosts, stage));
    let volumes = volumes::text(&volumes::volumes(&reports, None));
    if !volumes.is_empty() {
        text.push_str(&format!("\n{volumes}"));
    }
    let mut problems = services.text();
    if services.error.is_none() {
        problems.push_str(&failover.text());
    }
    problems.push_str(&alerts.text());
    if !problems.is_empty() {
        text.push_str(&format!("\n{problems}"));
    }
    let together = site_status::missing(stage, hosts);
    let content = hosts
        .iter()
        .all(|h| h.status.as_ref().is_some_and(|s| s.ready));
    if content && let Some(missing) = together.first() {
        text.push_str(&format!("\n{missing}\n"));
    }
    text
}
