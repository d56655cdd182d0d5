//! `hive volumes verify`: whether all copies of a volume hold the same bytes.

use std::cell::RefCell;
use std::process::ExitCode;

use anyhow::anyhow;
use hive_operations::invocation::args::Global;
use hive_operations::site::names;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::storage::mirrored::comparing::{self, Comparison};
use hive_operations::storage::mirrored::reports::Asker;
use hive_operations::storage::mirrored::there;
use hive_operations::swarm::cluster::{Cluster, session};
use hive_operations::workloads::deployment::connected::Connected;

use crate::error::{CommandError, Result, Usage};
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "All replicas must be connected and up to date. The whole volume is read, which \
     can take a long time. Exits with status 1 if the replicas differ."
)]
pub struct Verify {
    /// Volume name
    #[arg(value_name = "NAME", add = names::mirrored_volumes())]
    name: String,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Stop a running verify; a scheduled one continues after a day
    #[arg(long)]
    stop: bool,
}

impl Verify {
    /// Compares the copies; `json` may stand before the word `verify`, too.
    ///
    /// # Errors
    /// There is no such volume, a copy is not fit, or the comparison did not come to its end.
    pub fn run(mut self, global: &Global, json: bool) -> Result<ExitCode> {
        self.json |= json;
        if self.stop && self.json {
            return Err(Usage("`--stop` has no JSON output".into()).into());
        }
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let context = folder.context();
        let started = RefCell::new(None);
        let work = async {
            let cluster = Cluster::connect(&context, stage).await?;
            let mut connected = Connected::to_swarm(&cluster).await;
            let mut records = there::records(&mut connected.swarm).await?;
            let Some(record) = records.volumes.remove(&self.name) else {
                let names: Vec<&str> = records.volumes.keys().map(String::as_str).collect();
                let has = match names.is_empty() {
                    true => "it has none".to_owned(),
                    false => format!("it has {}", names.join(", ")),
                };
                let unknown = format!("the swarm has no mirrored volume `{}`; {has}", self.name);
                return Err(Usage(unknown).into());
            };
            let asker = Asker::of(&context, stage)?;
            if self.stop {
                output::say(&match comparing::stop(&asker, &record).await? {
                    true => format!("stopped the verify of volume {}", self.name),
                    false => format!("no verify of volume {} is running", self.name),
                });
                return Ok(ExitCode::SUCCESS);
            }
            let reports = asker.ask().await;
            let (host, others) = comparing::who(&record, &reports).map_err(|why| {
                CommandError::from(anyhow!(why).context("the replicas cannot be compared now")).hint(
                    "`hive volumes` shows the state, and `hive doctor volumes` the repair steps",
                )
            })?;
            output::say(&format!(
                "{host} is comparing its replica of {} with {}",
                self.name,
                others.join(", ")
            ));
            started.replace(Some(host.clone()));
            let outcome = comparing::compare(&asker, &record, &host, &others).await?;
            self.tell(&outcome)
        };
        session::run_with(work, || {
            let host = started.borrow().clone()?;
            Some(format!(
                "interrupted; verification continues on {host}, and `hive volumes` shows the result"
            ))
        })
    }

    fn tell(&self, outcome: &Comparison) -> Result<ExitCode> {
        match self.json {
            true => output::json("comparison", outcome)?,
            false => {
                for (other, bytes) in &outcome.differing {
                    let how = match bytes {
                        0 => "the same".to_owned(),
                        bytes => format!("{} differ", output::size(*bytes)),
                    };
                    output::data(&format!("{} and {other}: {how}\n", outcome.host))?;
                }
            }
        }
        if outcome.differing.values().all(|bytes| *bytes == 0) {
            return Ok(ExitCode::SUCCESS);
        }
        output::say(&format!(
            "Differing blocks stay out of sync until one replica is resynced from the other. \
             `hive doctor volumes` shows which replica of {} is in use and the repair commands; \
             verify again afterwards.",
            outcome.volume
        ));
        Ok(ExitCode::from(1))
    }
}
