//! Cron schedules in a time zone.

use std::fmt;

use cronexpr::Crontab;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::cron;

/// The largest change of a clock for daylight saving time.
const MAX_SHIFT: SignedDuration = SignedDuration::from_hours(2);

/// When a job runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    cron: String,
    timezone: String,
    /// How late a run may start, in seconds.
    pub(super) catch_up: u64,
}

/// Why a schedule is unusable.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ScheduleError {
    /// The expression does not parse, or matches no date.
    #[error("invalid schedule: {0}")]
    Cron(String),
    /// The time zone database lacks this name.
    #[error("unknown time zone `{0}`")]
    TimeZone(String),
}

/// A parsed schedule.
pub(super) struct Times {
    crontab: Crontab,
    /// Set if `crontab` matches the wall clock of this zone as if it were UTC. A job with fixed hours then runs once
    /// even on a day that skips or repeats its hour.
    wall_clock: Option<TimeZone>,
}

impl Schedule {
    /// Validates a cron expression and an IANA time zone. `catch_up` is in seconds.
    pub fn new(cron: &str, timezone: &str, catch_up: u64) -> Result<Self, ScheduleError> {
        let cron = cron::normalize(cron);
        let schedule = Self {
            cron,
            timezone: timezone.to_owned(),
            catch_up,
        };
        match schedule.times()?.after(Timestamp::UNIX_EPOCH) {
            Some(_) => Ok(schedule),
            None => Err(ScheduleError::Cron("no date matches it".into())),
        }
    }

    /// The first scheduled time that is later than `time`; `None` if this machine lacks the time zone.
    pub fn next_after(&self, time: Timestamp) -> Option<Timestamp> {
        self.times().ok()?.after(time)
    }

    pub(super) fn times(&self) -> Result<Times, ScheduleError> {
        let invalid = |cause: &str| ScheduleError::Cron(cause.to_owned());
        let [_, hour, day, _, weekday] = Vec::from_iter(self.cron.split(' '))[..] else {
            return Err(invalid("it must have five fields"));
        };
        // These are not standard, and cronexpr 1.7 does not match `L` in December.
        if day.contains(['L', 'W']) || weekday.contains(['L', '#']) {
            return Err(invalid("`L`, `W` and `#` are not supported"));
        }
        let zone = TimeZone::get(&self.timezone)
            .map_err(|_| ScheduleError::TimeZone(self.timezone.clone()))?;
        let (name, wall_clock) = match hour {
            "*" => (self.timezone.as_str(), None),
            _ => ("UTC", Some(zone)),
        };
        let crontab = cronexpr::parse_crontab(&format!("{} {name}", self.cron)).map_err(|_| {
            match cron::invalid_field(&self.cron) {
                Some(cause) => ScheduleError::Cron(cause),
                None => ScheduleError::TimeZone(self.timezone.clone()),
            }
        })?;
        Ok(Times {
            crontab,
            wall_clock,
        })
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.cron, self.timezone)
    }
}

impl Times {
    /// The first scheduled time that is later than `time`.
    pub fn after(&self, time: Timestamp) -> Option<Timestamp> {
        let Some(zone) = &self.wall_clock else {
            return Some(self.crontab.find_next(time).ok()?.timestamp());
        };
        let start = zone.to_datetime(time.checked_sub(MAX_SHIFT).ok()?);
        let matches = self
            .crontab
            .iter_after(TimeZone::UTC.to_timestamp(start).ok()?)
            .ok()?;
        matches
            .map_while(|found| zone.to_timestamp(found.ok()?.datetime()).ok())
            .find(|found| *found > time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn daylight_saving_time_neither_drops_nor_repeats_a_run() {
        for (cron, after, expected) in [
            ("30 2 * * *", "03-28T01:30", "03-29T01:30"),
            ("30 2 * * *", "03-29T01:10", "03-29T01:30"),
            ("30 2 * * *", "03-29T01:30", "03-30T00:30"),
            ("30 2 * * *", "10-24T00:30", "10-25T00:30"),
            ("30 2 * * *", "10-25T00:30", "10-26T01:30"),
            ("30 * * * *", "10-25T00:30", "10-25T01:30"),
            ("0  0 * jul wed", "01-01T00:00", "06-30T22:00"),
        ] {
            let time = |text: &str| format!("2026-{text}Z").parse::<Timestamp>().unwrap();
            let times = Schedule::new(cron, "Europe/Berlin", 60)
                .unwrap()
                .times()
                .unwrap();
            assert_eq!(
                times.after(time(after)),
                Some(time(expected)),
                "{cron} {after}"
            );
        }
    }

    #[test]
    fn errors_name_the_cause() {
        for (cron, zone, cause) in [
            ("@reboot", "UTC", "five fields"),
            ("0 3 ? * MON", "UTC", "day `?`: expected `*`"),
            ("0 3 * * sunday", "UTC", "weekday `SUNDAY`: expected"),
            ("0 0 * * * *", "UTC", "five fields"),
            ("60 * * * *", "UTC", "found 60"),
            ("é * * * *", "UTC", "invalid schedule"),
            ("0 0 30 2 *", "UTC", "no date"),
            ("0 0 L * *", "UTC", "not supported"),
            ("0 0 * * *", "Mars/Base", "unknown time zone"),
        ] {
            let error = Schedule::new(cron, zone, 60).unwrap_err().to_string();
            assert!(error.contains(cause) && !error.contains('\n'), "{error}");
        }
    }
}
