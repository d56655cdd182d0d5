//! `hive job`: runs jobs and shows their results.

use std::process::ExitCode;

use anyhow::anyhow;
use hive_access::jobs::{Job as Definition, Outcome};
use hive_context::terminal;
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workflow::phases::Context;
use hive_operations::workloads::jobs::{self, Request};

use crate::error::Result;
use crate::output;

/// As in timeout(1).
const TIMED_OUT: u8 = 124;

/// Subcommands.
#[derive(Debug, clap::Subcommand)]
pub enum Job {
    /// Run a command or a defined job in a new container of a service
    #[command(
        after_help = "Prints the job's output and exits with its status, with 124 after a timeout, or with 1 if it \
        could not run. Ctrl-C stops the job."
    )]
    Run {
        /// The service whose image, networks, secrets and volumes to use
        #[arg(value_name = "SERVICE")]
        service: String,
        /// A job that the service defines
        #[arg(required_unless_present = "command", conflicts_with_all = ["command", "timeout"])]
        job: Option<String>,
        /// Stop the command after this many seconds
        #[arg(long, value_name = "SECONDS", default_value_t = Definition::DEFAULT_TIMEOUT, value_parser = clap::value_parser!(u64).range(1..))]
        timeout: u64,
        /// The command and its arguments
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// List jobs with their schedules and results
    #[command(visible_alias = "list")]
    Ls {
        /// Print JSON, with the last ten runs of each job
        #[arg(long)]
        json: bool,
    },
    /// Show the end of the output of a job's last finished run
    Logs {
        /// The service
        #[arg(value_name = "SERVICE")]
        service: String,
        /// The job
        job: String,
    },
}

impl Job {
    /// Runs the subcommand.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        match self {
            Self::Run {
                service,
                job,
                timeout,
                command,
            } => {
                let request = job.map_or_else(
                    || Request::OneOff(Definition::new(command, timeout)),
                    Request::Defined,
                );
                return exit_code(jobs::run(&context, &service, request)?);
            }
            Self::Ls { json } => match jobs::list(&context)? {
                all if json => output::json("jobs", &all)?,
                all if all.is_empty() => output::say("no deployed service has jobs"),
                all => output::data(&jobs::text(&all))?,
            },
            Self::Logs { service, job } => {
                let text = jobs::last_output(&context, &service, &job)?;
                output::data(&terminal::for_stdout(&text))?
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn exit_code(outcome: Outcome) -> Result<ExitCode> {
    match outcome {
        Outcome::Succeeded => Ok(ExitCode::SUCCESS),
        Outcome::Exited { status } => Ok(status.into()),
        Outcome::TimedOut => {
            output::say("error: the job timed out and is being stopped");
            Ok(TIMED_OUT.into())
        }
        outcome => Err(anyhow!("the job {outcome}").into()),
    }
}
