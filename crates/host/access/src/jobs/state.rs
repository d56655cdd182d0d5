//! What a runner stores, and the rules for scheduled times. No I/O.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Schedule, ScheduleError};

const KEPT_RUNS: usize = 10;
/// A position that is this many seconds ahead was written under a wrong clock, and would suspend the job.
const MAX_CLOCK_ERROR: u64 = 24 * 3600;

/// How a run ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Outcome {
    /// The command exited with status 0.
    Succeeded,
    /// It exited with another status.
    Exited {
        /// That status.
        status: u8,
    },
    /// Docker could not run it.
    Failed {
        /// Docker's message.
        error: String,
    },
    /// It was stopped at its timeout.
    TimedOut,
    /// Its host went down or stopped it.
    Lost,
    /// The operator interrupted it.
    Cancelled,
    /// An outcome that a later release added.
    #[serde(other)]
    Unknown,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Succeeded => f.write_str("succeeded"),
            Self::Exited { status } => write!(f, "exited with status {status}"),
            Self::Failed { error } => write!(f, "could not run: {error}"),
            Self::TimedOut => f.write_str("timed out"),
            Self::Lost => f.write_str("lost its host"),
            Self::Cancelled => f.write_str("was cancelled"),
            Self::Unknown => f.write_str("has an unknown result"),
        }
    }
}

/// A finished run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Run {
    /// The scheduled time, or a random string. The command gets it as `HIVE_JOB_RUN`.
    pub id: String,
    /// When it was submitted.
    pub started: Timestamp,
    /// When it ended.
    pub finished: Timestamp,
    /// The host, if it got one.
    pub host: Option<String>,
    /// How it ended.
    #[serde(flatten)]
    pub outcome: Outcome,
}

/// Why a scheduled run did not start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MissCause {
    /// The previous run had not finished.
    Overlap,
    /// No leader could start it in time.
    #[serde(other)]
    Outage,
}

impl fmt::Display for MissCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Overlap => "the previous run had not finished",
            Self::Outage => "the swarm could not start it in time",
        })
    }
}

/// A scheduled run that did not start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Missed {
    /// Its scheduled time.
    pub due: Timestamp,
    /// When it was given up.
    pub noticed: Timestamp,
    /// Why.
    pub cause: MissCause,
}

/// A run that has no recorded result yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Active {
    pub id: String,
    pub started: Timestamp,
    pub timeout: u64,
    /// Whether a client is reading its output.
    pub is_attached: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    pub active: Option<Active>,
    /// Newest first.
    pub runs: Vec<Run>,
    /// The end of the last run's output.
    pub output: String,
    /// The latest one.
    pub missed: Option<Missed>,
    /// The schedule that `position` refers to.
    pub schedule: String,
    /// No run that was due by this time may start.
    pub position: Timestamp,
}

/// Whole seconds from `earlier` to `later`, or 0.
pub(super) fn elapsed(earlier: Timestamp, later: Timestamp) -> u64 {
    u64::try_from(later.duration_since(earlier).as_secs()).unwrap_or(0)
}

impl State {
    pub fn record(&mut self, run: Run, output: String) {
        self.active = None;
        self.runs.insert(0, run);
        self.runs.truncate(KEPT_RUNS);
        self.output = output;
    }

    /// Moves past all times that are due. Returns the latest if it is to start, and records the others as missed.
    pub fn advance(
        &mut self,
        schedule: &Schedule,
        now: Timestamp,
    ) -> Result<Option<Timestamp>, ScheduleError> {
        let (times, text) = (schedule.times()?, schedule.to_string());
        if self.schedule != text || elapsed(now, self.position) > MAX_CLOCK_ERROR {
            (self.schedule, self.position) = (text, now);
        }
        let next = |time| times.after(time).filter(|due| *due <= now);
        while let Some(due) = next(self.position) {
            self.position = due;
            let overlaps = self.active.is_some()
                || self
                    .runs
                    .first()
                    .is_some_and(|run| (run.started..run.finished).contains(&due));
            let cause = if overlaps {
                MissCause::Overlap
            } else if elapsed(due, now) > schedule.catch_up || next(due).is_some() {
                MissCause::Outage
            } else {
                return Ok(Some(due));
            };
            self.missed = Some(Missed {
                due,
                noticed: now,
                cause,
            });
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(minute: i64) -> Timestamp {
        Timestamp::from_second(minute * 60).unwrap()
    }

    fn hourly(state: &mut State, minute: i64) -> Option<Timestamp> {
        state
            .advance(&Schedule::new("0 * * * *", "UTC", 600).unwrap(), at(minute))
            .unwrap()
    }

    fn missed(state: &State) -> Option<(Timestamp, MissCause)> {
        state
            .missed
            .as_ref()
            .map(|missed| (missed.due, missed.cause))
    }

    #[test]
    fn a_time_starts_once_even_if_the_clock_is_set_back() {
        let mut state = State::default();
        let started = [61, 119, 120, 120, 50, 60, 121].map(|minute| hourly(&mut state, minute));
        assert_eq!(started, [None, None, Some(at(120)), None, None, None, None]);
        assert_eq!(missed(&state), None);
    }

    #[test]
    fn only_the_latest_time_of_an_outage_is_caught_up() {
        let mut state = State::default();
        hourly(&mut state, 1);
        assert_eq!(hourly(&mut state, 190), Some(at(180)));
        assert_eq!(missed(&state), Some((at(120), MissCause::Outage)));
        assert_eq!(hourly(&mut state, 251), None);
        assert_eq!(missed(&state), Some((at(240), MissCause::Outage)));
    }

    #[test]
    fn a_position_in_the_far_future_does_not_suspend_the_job() {
        let mut state = State::default();
        let started = [100_000, 59, 60].map(|minute| hourly(&mut state, minute));
        assert_eq!(started, [None, None, Some(at(60))]);
    }

    #[test]
    fn a_time_during_a_stored_run_is_skipped() {
        let stored = r#"{"schedule": "0 * * * * UTC", "position": "1970-01-01T00:00:00Z", "runs": [
            {"id": "a", "started": "1970-01-01T00:00:00Z", "finished": "1970-01-01T01:01:00Z", "outcome": "exited", "status": 3}]}"#;
        let mut state: State = serde_json::from_str(stored).unwrap();
        assert_eq!(state.runs[0].outcome, Outcome::Exited { status: 3 });
        assert_eq!(hourly(&mut state, 62), None);
        assert_eq!(missed(&state), Some((at(60), MissCause::Overlap)));
    }
}
