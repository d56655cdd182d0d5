//! `hive test --chaos`: rounds of ordinary work and of faults, under probes and writers.

mod observer;
mod ordinary;
mod page;
mod round;
mod scenario;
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
pub use scenario::Scenario;
use scenario::{Faults, Plan};
use schedule::{Draw, Roles};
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
    scenarios: BTreeSet<Scenario>,
    #[serde(skip)]
    scripts: Vec<Probe>,
}

/// What a round is.
#[derive(Clone, Copy)]
enum Round<'a> {
    /// Its number and its faults.
    Drawn(usize, &'a Draw),
    Named(Scenario),
}

impl Round<'_> {
    fn name(self) -> String {
        match self {
            Self::Drawn(number, draw) => format!(
                "{number}-{}",
                Vec::from_iter(draw.kinds.iter().map(Kind::to_string)).join("+")
            ),
            Self::Named(scenario) => scenario.to_string(),
        }
    }

    fn plan(self, roles: &Roles) -> Plan {
        match self {
            Self::Drawn(_, draw) => Plan::Faults(Faults {
                steps: draw.steps(roles),
                ..Faults::default()
            }),
            Self::Named(scenario) => scenario.plan(roles),
        }
    }
}

impl Chaos {
    /// Reads the probes of `site`. Empty `kinds` select all. Without `rounds` and `kinds`, every scenario runs too.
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
            scenarios: Scenario::ALL
                .into_iter()
                .filter(|_| rounds.is_none() && kinds.is_empty())
                .collect(),
            kinds,
            scripts: probe::scripts(site)?,
        })
    }

    /// Selects scenarios. Drawn faults then run only if [`Self::new`] was given their number or kinds.
    #[must_use]
    pub fn with_scenarios(mut self, scenarios: &[Scenario]) -> Self {
        if !scenarios.is_empty() {
            if !self.scenarios.is_empty() {
                self.draws.clear();
            }
            self.scenarios = scenarios.iter().copied().collect();
        }
        self
    }

    /// Those without a fault come first, while nothing has been disturbed.
    fn rounds(&self) -> impl Iterator<Item = Round<'_>> {
        let named = |is_ordinary| {
            let scenarios = self.scenarios.iter().copied();
            scenarios
                .filter(move |scenario| scenario.is_ordinary() == is_ordinary)
                .map(Round::Named)
        };
        let drawn = (1..)
            .zip(&self.draws)
            .map(|(number, draw)| Round::Drawn(number, draw));
        named(true).chain(drawn).chain(named(false))
    }

    /// Runs the rounds on a deployed copy, until the stage does not heal. `command` repeats the run, given the seed and the faults.
    pub async fn execute(&self, run: &Run<'_>, command: &str, report: &mut Report) -> Result<()> {
        let is_deployed = report
            .cases
            .iter()
            .all(|case| case.group != "phases" || case.outcome == Outcome::Passed);
        let mut has_healed = true;
        output::say(&format!("Chaos seed: {}", self.seed));
        for next in self.rounds() {
            let name = next.name();
            let work = async |directory: &Path| {
                if !has_healed {
                    return Ok(Outcome::Skipped(
                        "an earlier round did not end with a stable stage".into(),
                    ));
                }
                let timeline = RefCell::new(Timeline::named(&name));
                let result = round::execute(
                    run,
                    |roles| next.plan(roles),
                    &self.scripts,
                    directory,
                    &timeline,
                )
                .await;
                has_healed = result.is_ok();
                let outcome = self.record(run, directory, timeline.into_inner(), result)?;
                if let Outcome::Failed(_) = outcome {
                    self.advise(run, command, directory, next).await;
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
    async fn advise(&self, run: &Run<'_>, command: &str, directory: &Path, failed: Round<'_>) {
        let faults = String::from_iter(self.kinds.iter().map(|kind| format!(" --fault {kind}")));
        let selection = match failed {
            Round::Drawn(number, _) => format!("--seed {} --rounds {number}{faults}", self.seed),
            Round::Named(scenario) => format!("--scenario {scenario}"),
        };
        output::say(&format!("Repeat it with: {command} {selection}"));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_select_drawn_and_named_rounds() {
        let names = |rounds, kinds: &[Kind], scenarios: &[Scenario]| {
            let chaos = Chaos::new(Path::new("/nonexistent"), Some(1), rounds, kinds).unwrap();
            Vec::from_iter(chaos.with_scenarios(scenarios).rounds().map(Round::name))
        };
        let all = names(None, &[], &[]);
        assert_eq!(
            (all.len(), &*all[0], &*all[26]),
            (27, "busy", "fault-during-rollout")
        );
        assert_eq!(names(Some(14), &[], &[]), all[8..22]);
        assert_eq!(names(None, &[Kind::Freeze], &[]), ["1-freeze"]);
        assert_eq!(names(None, &[], &[Scenario::Build]), ["build"]);
        let both = [Scenario::BothDisksFail, Scenario::Build];
        assert_eq!(
            names(None, &[Kind::Freeze], &both),
            ["build", "1-freeze", "both-disks-fail"]
        );
    }
}
