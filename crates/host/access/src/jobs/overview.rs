//! The state of all jobs, for `hive job ls` and the metrics.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::objects::labels;
use super::runner::{self, Runner};
use super::state::elapsed;
use super::{Job, Missed, Outcome, Run, Schedule};
use hive_docker::Service;
use hive_docker::{Engine, Error, Result};

/// A missed run is reported for at least this many seconds, since the next one may succeed at once.
const MISSED_WINDOW: u64 = 3600;

/// A job and its results.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Overview {
    /// Its service.
    pub service: String,
    /// Its name.
    pub job: String,
    /// When it runs by itself.
    pub schedule: Option<Schedule>,
    /// The next scheduled time.
    pub next: Option<Timestamp>,
    /// When the active run was submitted.
    pub running_since: Option<Timestamp>,
    /// The last runs, newest first.
    pub runs: Vec<Run>,
    /// The latest missed run, for an hour and until a later run succeeds.
    pub missed: Option<Missed>,
    /// Why it cannot run at all.
    pub error: Option<String>,
    /// The end of the last run's output.
    #[serde(skip)]
    pub output: String,
}

impl Overview {
    /// Whether it cannot run, or its last run did not succeed.
    pub fn has_failed(&self) -> bool {
        self.error.is_some()
            || self
                .runs
                .first()
                .is_some_and(|run| run.outcome != Outcome::Succeeded)
    }

    fn fill(&mut self, service: &Service, runner: Option<Service>, now: Timestamp) -> Result<()> {
        self.schedule = Job::read(&labels(&service.spec), &self.job)?.and_then(|job| job.schedule);
        let mut state = runner
            .map(Runner::of)
            .transpose()?
            .map(|runner| runner.state)
            .unwrap_or_default();
        if let Some(schedule) = &self.schedule {
            // This also finds the runs that are missed because the leader has no scheduler.
            let times = state
                .advance(schedule, now)
                .and_then(|due| Ok((due, schedule.times()?)));
            let (due, times) = times.map_err(|error| Error::Refused(error.to_string()))?;
            self.next = due.or_else(|| times.after(state.position));
        }
        self.missed = state.missed.filter(|missed| {
            let resolves =
                |run: &Run| run.outcome == Outcome::Succeeded && run.started > missed.due;
            elapsed(missed.noticed, now) < MISSED_WINDOW || !state.runs.iter().any(resolves)
        });
        self.running_since = state.active.map(|active| active.started);
        (self.runs, self.output) = (state.runs, state.output);
        Ok(())
    }
}

/// All jobs, by service and name. A viewer may call it.
pub fn overview(engine: &Engine, now: Timestamp) -> Result<Vec<Overview>> {
    let defines_jobs = |service: &Service| Job::names(&labels(&service.spec)).next().is_some();
    let (mut services, mut runners): (Vec<_>, Vec<_>) = super::objects::with_jobs(engine)?
        .into_iter()
        .partition(defines_jobs);
    services.sort_by(|a, b| a.name().cmp(b.name()));
    let mut all = Vec::new();
    for service in &services {
        for job in Job::names(&labels(&service.spec)) {
            let name = runner::name(service.name(), job);
            let runner = runners
                .extract_if(.., |runner| runner.name() == name)
                .next();
            let mut row = Overview {
                service: service.name().to_owned(),
                job: job.to_owned(),
                ..Overview::default()
            };
            row.error = row
                .fill(service, runner, now)
                .err()
                .map(|error| error.to_string());
            all.push(row);
        }
    }
    Ok(all)
}
