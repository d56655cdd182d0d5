//! `hive ps`: the tasks of the swarm, those with problems first and explained.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::swarm::cluster::kills::Kills;
use hive_operations::swarm::cluster::tasks::{Running, service_name, swarm_time};
use hive_operations::swarm::cluster::{self, rows, session};

use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
pub struct Ps {
    /// Services to show [default: all]
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Include finished tasks
    #[arg(long, short)]
    all: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Ps {
    /// Shows the tasks.
    ///
    /// # Errors
    /// The swarm can't be asked, or has no such service.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        session::run(async {
            let cluster = cluster::of_stage(global).await?;
            let mut running = Running::read(&*cluster.manager().await).await?;
            if !self.services.is_empty() {
                for name in &self.services {
                    running.service(name)?;
                }
                let wanted = |name: &str| self.services.iter().any(|s| s == name);
                running.services.retain(|s| wanted(service_name(s)));
            }
            let kills = Kills::read(&cluster, &running, self.services.is_empty()).await;
            let now = swarm_time(&*cluster.manager().await).await;
            print(&running, &kills, now, self.all, self.json)?;
            Ok(ExitCode::SUCCESS)
        })
    }
}

/// Prints tasks and kills, as text or as JSON. `now` is the Unix time in the swarm.
pub fn print(running: &Running, kills: &Kills, now: u64, all: bool, json: bool) -> Result<()> {
    let rows = rows::rows(running, all);
    kills.errors.iter().for_each(|error| output::warn(error));
    if json {
        return output::data(&output::json_members([
            ("tasks", serde_json::to_value(&rows)?),
            ("kills", serde_json::to_value(&kills.rows)?),
        ])?);
    }
    output::data(&(rows::text(&rows, now) + &kills.text(now)))?;
    for note in rows::without_tasks(running) {
        output::say(&note);
    }
    Ok(())
}
