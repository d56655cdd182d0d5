//! `hive test --chaos`: rounds of faults under probes and writers.

mod observer;
mod page;
mod round;
mod schedule;
mod status;
mod timeline;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use hive_context::error::Result;
use hive_context::output;
use serde::Serialize;
use tokio::time::timeout;

use crate::failover::probe::{self, Probe};
use crate::fault::Kind;
use crate::process;
use crate::report::{Outcome, Report};
use crate::run::{LOG, Run};
use schedule::Draw;
use timeline::{Source, Timeline};

/// The rounds of one seed, and the results of those that have run.
#[derive(Debug, Serialize)]
pub struct Chaos {
    seed: u32,
    rounds: RefCell<Vec<Timeline>>,
    #[serde(skip)]
    kinds: Vec<Kind>,
    #[serde(skip)]
    draws: Vec<Draw>,
    #[serde(skip)]
    scripts: Vec<Probe>,
}

impl Chaos {
    /// Reads the probes of `site`. Empty `kinds` select all.
    pub fn new(
        site: &Path,
        seed: Option<u32>,
        rounds: Option<u16>,
        kinds: &[Kind],
    ) -> Result<Self> {
        let seed = seed.unwrap_or_else(|| fastrand::u32(..));
        let kinds = Vec::from_iter(BTreeSet::from_iter(kinds.iter().copied()));
        Ok(Self {
            seed,
            rounds: RefCell::default(),
            draws: schedule::draw(
                seed,
                rounds,
                if kinds.is_empty() { &Kind::ALL } else { &kinds },
            ),
            kinds,
            scripts: probe::scripts(site)?,
        })
    }

    /// Runs the rounds on a deployed copy, until the stage does not heal. `command` repeats the run, given the seed and the faults.
    pub async fn execute(&self, run: &Run<'_>, command: &str, report: &mut Report) -> Result<()> {
        let is_deployed = report
            .cases
            .iter()
            .all(|case| case.group != "phases" || case.outcome == Outcome::Passed);
        let mut has_healed = true;
        output::say(&format!("Chaos seed: {}", self.seed));
        for (number, draw) in (1..).zip(&self.draws) {
            let name = format!(
                "{number}-{}",
                Vec::from_iter(draw.kinds.iter().map(Kind::to_string)).join("+")
            );
            let work = async |directory: &Path| {
                if !has_healed {
                    return Ok(Outcome::Skipped(
                        "an earlier round did not end with a stable stage".into(),
                    ));
                }
                let timeline = RefCell::new(Timeline::named(&name));
                let result = round::execute(run, draw, &self.scripts, directory, &timeline).await;
                has_healed = result.is_ok();
                let outcome = self.record(run, directory, timeline.into_inner(), result)?;
                if let Outcome::Failed(_) = outcome {
                    self.advise(run, command, directory, number).await;
                }
                Ok(outcome)
            };
            run.case(&mut report.cases, "chaos", &name, is_deployed, work)
                .await?;
        }
        if is_deployed {
            output::say(&format!(
                "Timeline: {}",
                run.copy.results().join("chaos.html").display()
            ));
        }
        Ok(())
    }

    /// Writes the files after each round, so that an interrupted run leaves them too.
    fn record(
        &self,
        run: &Run<'_>,
        directory: &Path,
        mut timeline: Timeline,
        result: Result<Vec<String>>,
    ) -> Result<Outcome> {
        if let Err(error) = &result {
            timeline.note(
                Source::Violation,
                error.text().trim_start_matches("error: ").trim_end().into(),
            );
        }
        let violations = Vec::from_iter(timeline.texts(Source::Violation)).join("; ");
        fs::write(directory.join(LOG), timeline.text())?;
        if run.verbose {
            output::say(timeline.text().trim_end());
        }
        self.rounds.borrow_mut().push(timeline);
        fs::write(
            run.copy.results().join("chaos.json"),
            output::json_text("chaos", self)?,
        )?;
        fs::write(
            run.copy.results().join("chaos.html"),
            page::render(self.seed, &self.rounds.borrow()),
        )?;
        Ok(match result.unwrap_or_default() {
            _ if !violations.is_empty() => Outcome::Failed(violations),
            skipped if !skipped.is_empty() => Outcome::Skipped(skipped.join("; ")),
            _ => Outcome::Passed,
        })
    }

    /// Collects a support archive, and prints how to repeat the run up to this round.
    async fn advise(&self, run: &Run<'_>, command: &str, directory: &Path, rounds: usize) {
        let faults = String::from_iter(self.kinds.iter().map(|kind| format!(" --fault {kind}")));
        output::say(&format!(
            "Repeat it with: {command} --seed {} --rounds {rounds}{faults}",
            self.seed
        ));
        let (archive, log) = (
            directory.join("support.tar.gz"),
            directory.join("support.log"),
        );
        let mut support = run.copy.command(&run.copy.hive());
        support.args(["support", "--output"]).arg(&archive);
        // It fails if a host is unreachable, and the archive then has the others.
        drop(timeout(run.timeout, process::run(support, &log, false)).await);
        match archive.exists() {
            true => output::say(&format!("Support archive: {}", archive.display())),
            false => output::warn(&format!(
                "no support archive was written; see {}",
                log.display()
            )),
        }
    }
}
