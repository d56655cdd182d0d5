//! `hive doctor`: what is wrong, and the exact next step.

use std::process::ExitCode;

use anyhow::Context as _;
use clap::Subcommand;
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::storage::mirrored::admin::Admin;
use hive_operations::storage::mirrored::reports::Asker;
use hive_operations::swarm::cluster::session;
use hive_operations::swarm::confirmation;
use hive_site::Stage;
use hive_storage::doctor::diagnose;
use hive_storage::doctor::findings::{Finding, Step, text};

use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result};
use crate::{output, remote};

/// Seconds until a host that does not even take the connection counts as silent.
const CONNECT: u64 = 10;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Without a subcommand, checks this machine and prints the fix for anything missing. Exits with status 1 if something essential is missing."
)]
pub struct Doctor {
    /// Print the checks of this machine as JSON
    #[arg(long)]
    json: bool,
    /// Check only what this task needs
    #[arg(long = "for", value_name = "TASK")]
    task: Option<super::doctor_local::Task>,
    #[command(subcommand)]
    pub command: Option<DoctorCommand>,
}

/// What is examined.
#[derive(Debug, Subcommand)]
pub enum DoctorCommand {
    /// Diagnose mirrored volumes and show how to repair them
    Volumes(DoctorVolumes),
    /// Test the ports and the MTU between hosts
    Network(super::doctor_network::DoctorNetwork),
    /// Measure the hosts' disks, links and watchdogs
    Hardware(super::doctor_machines::Hardware),
    /// Reset each host in turn, and check that no write is lost
    Failover(super::doctor_machines::Failover),
    /// Check a cloud's credentials, permissions, zones, instance types and quotas
    Cloud(super::doctor_cloud::DoctorCloud),
}

/// Arguments of `hive doctor volumes`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Steps marked `safe` cannot lose data, and --fix runs them. The other steps are \
     only printed: read the finding before you run them. Exits with status 1 if a problem is \
     found."
)]
pub struct DoctorVolumes {
    /// Run the safe repair steps after confirmation
    #[arg(long)]
    fix: bool,
    /// Do not ask for confirmation
    #[arg(short, long, requires = "fix")]
    yes: bool,
    /// Print the findings as JSON
    #[arg(long, conflicts_with = "fix")]
    json: bool,
}

impl Doctor {
    /// Examines, and with `--fix` mends.
    ///
    /// # Errors
    /// The stage's ssh files can't be read, or a step failed.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let Some(command) = self.command else {
            return super::doctor_local::run(global.cache.as_deref(), self.task, self.json);
        };
        if self.json {
            return Err(crate::error::Usage("put --json after the subcommand".into()).into());
        }
        if self.task.is_some() {
            return Err(crate::error::Usage(
                "--for checks this machine; omit the subcommand".into(),
            )
            .into());
        }
        let volumes = match command {
            DoctorCommand::Volumes(volumes) => volumes,
            DoctorCommand::Network(network) => return network.run(global),
            DoctorCommand::Hardware(hardware) => return hardware.run(global),
            DoctorCommand::Failover(failover) => return failover.run(global),
            DoctorCommand::Cloud(cloud) => return cloud.run(global),
        };
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let context = folder.context();
        session::run(volumes.examine(global, &context, stage))
    }
}

impl DoctorVolumes {
    async fn examine(
        &self,
        global: &Global,
        context: &ContextFolder,
        stage: &Stage,
    ) -> Result<ExitCode> {
        let admin = Admin::connect(context, stage).await?;
        let found = look(&admin, true).await;
        match self.json {
            true => output::json("findings", &found.findings)?,
            false if found.is_empty() => output::data("no problems found with mirrored volumes\n")?,
            false => output::data(&text(&found.findings))?,
        }
        let safe = |finding: &&Finding| finding.safe;
        let count = found.findings.iter().filter(safe).count();
        if !self.fix || count == 0 {
            return Ok(ExitCode::from(u8::from(!found.is_empty())));
        }
        let what = format!("The `safe` steps of {count} findings will be run.");
        let (word, yes) = (stage.name.to_string(), self.yes);
        confirmation::ask_async(global, &what, &word, yes).await?;
        // Hosts report at different moments, and people take their time: only what is still so is mended.
        let again = look(&admin, false).await;
        let still = |finding: &&Finding| {
            let same = |now: &Finding| now.safe && now.steps == finding.steps;
            again.findings.iter().any(same)
        };
        let (mend, skip): (Vec<_>, Vec<_>) = found.findings.iter().filter(safe).partition(still);
        for finding in &skip {
            output::say(&format!("  skipped, already resolved: {}", finding.what));
        }
        for step in mend.iter().flat_map(|finding| &finding.steps) {
            output::say(&format!("  {}", step.command()));
            run(&admin.asker, step).await?;
        }
        output::say("Run `hive doctor volumes` again shortly to check for remaining problems.");
        let blind = found.is_blind || again.is_blind;
        Ok(ExitCode::from(u8::from(
            found.findings.len() > count || blind,
        )))
    }
}

/// What was found.
struct Found {
    findings: Vec<Finding>,
    /// A host or the swarm said nothing.
    is_blind: bool,
}

impl Found {
    fn is_empty(&self) -> bool {
        self.findings.is_empty() && !self.is_blind
    }
}

async fn look(admin: &Admin<'_>, tell: bool) -> Found {
    let (observation, error) = admin.observe_any().await;
    let reports = &observation.reports;
    let silent = reports.iter().filter_map(|(host, report)| {
        let why = report.as_ref().err()?;
        Some(format!("no volume status from {host}: {why}"))
    });
    let mut blind: Vec<String> = silent.collect();
    let records = observation.records.iter();
    blind.extend(records.flat_map(|records| records.unreadable.clone()));
    blind.extend(error.map(|error| {
        let why = error.last_cause();
        format!(
            "cannot read the swarm's volume records, so the authoritative replica is unknown: {why}"
        )
    }));
    if tell {
        blind.iter().for_each(|line| output::warn(line));
    }
    Found {
        findings: diagnose(&observation),
        is_blind: !blind.is_empty(),
    }
}

/// Does a step on its host.
async fn run(asker: &Asker, step: &Step) -> Result<()> {
    let Some(host) = &step.host else {
        return Ok(());
    };
    let full = asker.full(host).unwrap_or(host);
    let mut words = vec!["sudo", "-n"];
    words.extend(step.words.iter().map(String::as_str));
    let program = remote::on_host(asker.config(), full, CONNECT, &words);
    let done = remote::told(program)
        .await
        .with_context(|| format!("on {host}: {}", step.words.join(" ")));
    done.map(drop).map_err(|error| {
        CommandError::from(error)
            .hint("the earlier steps completed; `hive doctor volumes` shows the current state")
    })
}
