//! `hive stack ls`, `services` and `ps`.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::swarm::cluster::kills::Kills;
use hive_operations::swarm::cluster::{self, session};
use hive_operations::workloads::stack::listing::{check, read, services, stacks, tasks};

use crate::commands::ps;
use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
pub struct Ls {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Arguments.
#[derive(Debug, clap::Args)]
pub struct Services {
    /// Stack name
    #[arg(value_name = "NAME")]
    name: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Arguments.
#[derive(Debug, clap::Args)]
pub struct Ps {
    /// Stack name
    #[arg(value_name = "NAME")]
    name: String,
    /// Include finished tasks
    #[arg(long, short)]
    all: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Ls {
    /// Lists them.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let stacks = stacks(&read(global)?);
        if self.json {
            output::json("stacks", &stacks)?;
            return Ok(ExitCode::SUCCESS);
        }
        let lines: Vec<Vec<String>> = stacks
            .iter()
            .map(|stack| {
                let tasks = format!("{}/{}", stack.running, stack.wanted);
                vec![stack.name.clone(), stack.services.to_string(), tasks]
            })
            .collect();
        output::data(&output::table(&["STACK", "SERVICES", "RUNNING"], &lines))?;
        Ok(ExitCode::SUCCESS)
    }
}

impl Services {
    /// Lists them.
    ///
    /// # Errors
    /// The swarm can't be asked, or has no such stack.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let actual = read(global)?;
        check(&self.name, &actual)?;
        let rows = services(&self.name, &actual);
        if self.json {
            output::json("services", &rows)?;
            return Ok(ExitCode::SUCCESS);
        }
        let lines: Vec<Vec<String>> = rows
            .iter()
            .map(|row| {
                vec![
                    row.name.clone(),
                    row.mode.to_owned(),
                    format!("{}/{}", row.running, row.wanted),
                    row.image.clone(),
                    row.ports.join(", "),
                ]
            })
            .collect();
        let head = ["SERVICE", "MODE", "RUNNING", "IMAGE", "PORTS"];
        output::data(&output::table(&head, &lines))?;
        Ok(ExitCode::SUCCESS)
    }
}

impl Ps {
    /// Shows the tasks.
    ///
    /// # Errors
    /// The swarm can't be asked, or has no such stack.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        session::run(async {
            let cluster = cluster::of_stage(global).await?;
            let running = tasks(&cluster, &self.name).await?;
            let kills = Kills::read(&cluster, &running, false).await;
            let now = cluster::tasks::swarm_time(&*cluster.manager().await).await;
            ps::print(&running, &kills, now, self.all, self.json)?;
            Ok(ExitCode::SUCCESS)
        })
    }
}
