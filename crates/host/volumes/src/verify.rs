//! When a scheduled online verify may run, and when a running one is stopped.
//!
//! DRBD does not show whether a verify finished or was stopped, so each host keeps a volume's [`State`] in a file.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The directory with each volume's [`State`], by name. There is no file for a verify that the operator started.
pub const STATE_DIRECTORY: &str = "/run/hive/volumes/verifies";

const MINUTES_PER_DAY: u64 = 24 * 60;

/// `drbd.verify` of the inventory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[non_exhaustive]
pub enum Schedule {
    /// At any time of day.
    #[default]
    Anytime,
    /// Only on the operator's command.
    Never,
    /// Within a daily window, which may span midnight.
    Window {
        /// Its start, in minutes after midnight UTC.
        start: u16,
        /// Its end, likewise.
        end: u16,
    },
}

/// A text that is no [`Schedule`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not `anytime`, `never` or a time window such as `22:00-04:00`")]
pub struct InvalidSchedule(String);

impl Schedule {
    /// Whether a scheduled verify may run at a Unix time.
    pub fn allows(self, now: u64) -> bool {
        let since = |minute: u64, start: u16| {
            (minute % MINUTES_PER_DAY + MINUTES_PER_DAY - u64::from(start)) % MINUTES_PER_DAY
        };
        match self {
            Self::Anytime => true,
            Self::Never => false,
            Self::Window { start, end } => since(now / 60, start) < since(end.into(), start),
        }
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl FromStr for Schedule {
    type Err = InvalidSchedule;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let number = |digits: &str, limit: u16| {
            let is_valid = digits.len() == 2 && digits.bytes().all(|c| c.is_ascii_digit());
            digits
                .parse::<u16>()
                .ok()
                .filter(|n| is_valid && *n < limit)
        };
        let minute = |time: &str| {
            let (hours, minutes) = time.split_once(':')?;
            Some(number(hours, 24)? * 60 + number(minutes, 60)?)
        };
        let window = || {
            let (start, end) = text.split_once('-')?;
            let (start, end) = (minute(start)?, minute(end)?);
            (start != end).then_some(Self::Window { start, end })
        };
        match text {
            "anytime" => Ok(Self::Anytime),
            "never" => Ok(Self::Never),
            _ => window().ok_or_else(|| InvalidSchedule(text.to_owned())),
        }
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = |minute: u16| format!("{:02}:{:02}", minute / 60, minute % 60);
        match *self {
            Self::Anytime => f.write_str("anytime"),
            Self::Never => f.write_str("never"),
            Self::Window { start, end } => write!(f, "{}-{}", time(start), time(end)),
        }
    }
}

impl TryFrom<String> for Schedule {
    type Error = InvalidSchedule;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<Schedule> for String {
    fn from(schedule: Schedule) -> Self {
        schedule.to_string()
    }
}

/// Why a verify is stopped before its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Stop {
    /// `hive volumes verify --stop`.
    #[error("the operator stopped it")]
    Operator,
    /// DRBD does not resize a device during a verify.
    #[error("the volume must grow")]
    Growth,
    /// The [`Schedule`] does not allow it now.
    #[error("it is outside its time window")]
    Schedule,
}

/// What is known about a volume's last verify.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// `hived` started it, and has not seen it end.
    Scheduled,
    /// It was stopped.
    Stopped(Stop),
}

impl State {
    /// The content of its file.
    pub fn text(self) -> &'static str {
        match self {
            Self::Scheduled => "scheduled",
            Self::Stopped(Stop::Growth) => "growth",
            Self::Stopped(Stop::Schedule) => "schedule",
            Self::Stopped(Stop::Operator) => "",
        }
    }

    /// Parses [`Self::text`].
    pub fn parse(text: &str) -> Self {
        let stops = [Stop::Growth, Stop::Schedule].map(Self::Stopped);
        let mut states = stops.into_iter().chain([Self::Scheduled]);
        let state = states.find(|state| state.text() == text.trim());
        state.unwrap_or(Self::Stopped(Stop::Operator))
    }
}

/// Why a verify must not run at the Unix time `now`. One that the operator started has no `schedule`.
pub fn obstacle(must_grow: bool, schedule: Option<Schedule>, now: u64) -> Option<Stop> {
    if must_grow {
        return Some(Stop::Growth);
    }
    (schedule.is_some_and(|schedule| !schedule.allows(now))).then_some(Stop::Schedule)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowed_hours(text: &str) -> Vec<u64> {
        let schedule: Schedule = text.parse().unwrap();
        assert_eq!(schedule.to_string(), text);
        let midnight = 20_000 * 24 * 3600;
        let is_allowed = |hour: &u64| schedule.allows(midnight + hour * 3600);
        (0..24).filter(is_allowed).collect()
    }

    #[test]
    fn a_window_includes_its_start_and_may_span_midnight() {
        assert_eq!(allowed_hours("01:00-03:00"), [1, 2]);
        assert_eq!(allowed_hours("22:30-01:01"), [0, 1, 23]);
        assert_eq!(allowed_hours("never"), [0; 0]);
        assert_eq!(allowed_hours("anytime").len(), 24);
        for text in [
            "",
            "01:00",
            "1:00-3:00",
            "01:00-24:00",
            "01:00-01:00",
            "+1:00-02:00",
        ] {
            assert!(text.parse::<Schedule>().is_err(), "{text}");
        }
    }

    #[test]
    fn growth_stops_any_verify_and_the_schedule_only_its_own() {
        assert_eq!(obstacle(true, None, 0), Some(Stop::Growth));
        assert_eq!(obstacle(false, None, 0), None);
        assert_eq!(obstacle(false, Some(Schedule::Anytime), 0), None);
        assert_eq!(
            obstacle(false, Some(Schedule::Never), 0),
            Some(Stop::Schedule)
        );
        let stopped = [Stop::Operator, Stop::Growth, Stop::Schedule].map(State::Stopped);
        for state in stopped.into_iter().chain([State::Scheduled]) {
            assert_eq!(State::parse(state.text()), state);
        }
    }
}
