//! `hive rebalance`: a host that comes back gets no tasks by itself; this spreads them again.

use std::process::ExitCode;
use std::time::Duration;

use bollard::models::ServiceUpdateStatusStateEnum as State;
use bollard::query_parameters::InspectServiceOptions;
use hive_access::local_data;
use hive_builder::progress::Progress;
use hive_docker::Engine;
use hive_operations::invocation::args::Global;
use hive_operations::invocation::progress::Reporter;
use hive_operations::swarm::cluster::tasks::{Running, service_name};
use hive_operations::swarm::cluster::{self, Link, session};
use hive_operations::swarm::confirmation;
use hive_operations::workloads::rebalance::force_update::force_update;
use hive_operations::workloads::rebalance::spread::{self, Finding, Verdict, findings};

use crate::error::{CommandError, Result};
use crate::output;

/// How often the swarm is asked how far it is.
const LOOK: Duration = Duration::from_millis(500);

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "All tasks of an unbalanced service are restarted according to its update_config."
)]
pub struct Rebalance {
    /// Services to rebalance [default: all]
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Show the plan without applying it
    #[arg(short = 'C', long)]
    plan: bool,
    /// Print the task distribution as JSON
    #[arg(long)]
    json: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

impl Rebalance {
    /// Spreads tasks.
    ///
    /// # Errors
    /// The swarm can't be asked, has no such service, or an update does not go through.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let words = "interrupted; updates that have started continue, see `hive ps`";
        session::run_with(self.spread(global), || Some(words.into()))
    }

    async fn spread(&self, global: &Global) -> Result<ExitCode> {
        let cluster = cluster::of_stage(global).await?;
        let link = cluster.manager().await;
        let mut running = Running::read(&link).await?;
        for name in &self.services {
            running.service(name)?;
        }
        let wanted =
            |name: &str| self.services.is_empty() || self.services.iter().any(|s| s == name);
        running
            .services
            .retain(|service| wanted(service_name(service)));
        let findings = findings(&running);
        if self.json {
            output::json("services", &findings)?;
        } else {
            output::data(&spread::text(&findings))?;
        }
        let uneven: Vec<&Finding> = findings
            .iter()
            .filter(|f| f.verdict == Verdict::Uneven)
            .collect();
        if uneven.is_empty() {
            output::say("nothing to do: tasks are spread evenly");
            return Ok(ExitCode::SUCCESS);
        }
        let names: Vec<&str> = uneven.iter().map(|f| f.service.as_str()).collect();
        let engine = Engine::at(link.socket().to_owned());
        let swarm = local_data::Swarm::read(&engine)?;
        (names.iter()).try_for_each(|name| swarm.check(name, None).map(drop))?;
        if self.plan {
            return Ok(ExitCode::SUCCESS);
        }
        let (what, yes) = (
            format!(
                "All tasks of {} will be restarted. This discards the previous definition that \
                 `hive rollback` would restore.",
                names.join(", ")
            ),
            self.yes,
        );
        confirmation::ask_async(global, &what, "yes", yes).await?;
        let reporter = Reporter::new();
        let mut failed = Vec::new();
        for name in names {
            reporter.begin(name, "restarting its tasks");
            match anew(&link, name, &reporter).await? {
                None => reporter.finish(name, "spread"),
                Some(why) => {
                    reporter.finish(name, &why);
                    failed.push(format!("{name}: {why}"));
                }
            }
        }
        if failed.is_empty() {
            return Ok(ExitCode::SUCCESS);
        }
        let error = anyhow::anyhow!(failed.join("\n")).context("some services were not rebalanced");
        Err(CommandError::from(error).hint("`hive ps` shows task states and errors"))
    }
}

/// Forces an update and waits for it; what the swarm says if it stops half way.
async fn anew(link: &Link, name: &str, reporter: &Reporter) -> Result<Option<String>> {
    let before = match force_update(link.socket(), name).await {
        Ok(before) => before,
        Err(error) => return Err(link.explain(error).await.into()),
    };
    let docker = link.docker();
    loop {
        tokio::time::sleep(LOOK).await;
        let asked = docker
            .inspect_service(name, None::<InspectServiceOptions>)
            .await;
        let status = match asked {
            Ok(service) => service.update_status.unwrap_or_default(),
            Err(error) => return Err(link.explain(error).await.into()),
        };
        // Until the swarm has begun, it tells how the update before went.
        if status.started_at == before {
            continue;
        }
        let message = status.message.unwrap_or_default();
        match status.state {
            Some(State::COMPLETED) => return Ok(None),
            Some(State::PAUSED | State::ROLLBACK_PAUSED | State::ROLLBACK_COMPLETED) => {
                return Ok(Some(message));
            }
            _ => reporter.note(name, &message),
        }
    }
}
