//! Which backups of a series are kept. Only periods that have a backup count, so a pause or a jump of the clock expires
//! nothing by itself.

use std::collections::BTreeSet;

use jiff::ToSpan as _;
use jiff::civil::DateTime;
use serde::{Deserialize, Serialize};

use crate::config::{DEFAULT_KEEP_DAYS, Policy, Script};

/// What volumes keep by default besides their days, as space allows.
const SURPLUS: Retention = Retention {
    last: 0,
    hourly: 0,
    daily: 7,
    weekly: 4,
    monthly: 0,
};

/// `hive_backup_keep`. A backup is kept if any of these selects it. Periods without a backup do not count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Retention {
    last: u16,
    hourly: u16,
    daily: u16,
    weekly: u16,
    monthly: u16,
}

/// The retention of one series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// All backups of the last day, and of this many before it.
    Days(u32),
    /// The same, and [`SURPLUS`] until its space is needed.
    DaysAndSurplus(u32),
    Counts(Retention),
    /// Until their space is needed.
    Unlimited,
}

impl Rule {
    pub fn of(script: &Script, policy: &Policy) -> Self {
        let is_volume = script.name.starts_with("volume@");
        match (policy.retention, script.keep_days) {
            (Some(counts), _) if is_volume => Self::Counts(counts),
            (None, Some(days @ DEFAULT_KEEP_DAYS)) if is_volume && !policy.exact_days => {
                Self::DaysAndSurplus(days)
            }
            (_, Some(days)) => Self::Days(days),
            (Some(counts), None) => Self::Counts(counts),
            (None, None) => Self::Unlimited,
        }
    }

    /// The part whose loss is reported.
    pub fn promised(self) -> Self {
        match self {
            Self::DaysAndSurplus(days) => Self::Days(days),
            other => other,
        }
    }

    /// The last backup of each of this many days.
    pub fn daily(days: u32) -> Self {
        u16::try_from(days).map_or(Self::Unlimited, |daily| {
            Self::Counts(Retention {
                daily,
                ..Retention::default()
            })
        })
    }

    /// The indices of the kept ones among `times`, which are in the order in which the backups were made.
    pub fn select(self, times: &[DateTime]) -> BTreeSet<usize> {
        // The last index of each period, from the newest on.
        let ends = |period: fn(&DateTime) -> DateTime| {
            let is_end = move |index: &usize| {
                times.get(index + 1).map(period) != Some(period(&times[*index]))
            };
            (0..times.len()).rev().filter(is_end)
        };
        let day = DateTime::start_of_day;
        match self {
            Self::Unlimited => (0..times.len()).collect(),
            Self::Days(days) => {
                let expired = ends(day).nth((days as usize).saturating_add(1));
                (expired.map_or(0, |index| index + 1)..times.len()).collect()
            }
            Self::DaysAndSurplus(days) => {
                &Self::Days(days).select(times) | &Self::Counts(SURPLUS).select(times)
            }
            Self::Counts(counts) => {
                let hour = |time: &DateTime| time.date().at(time.hour(), 0, 0, 0);
                let week = |time: &DateTime| {
                    let since_monday = i64::from(time.weekday().to_monday_zero_offset());
                    time.start_of_day().saturating_sub(since_monday.days())
                };
                let month = |time: &DateTime| time.first_of_month().start_of_day();
                let last = (0..times.len()).rev().take(counts.last.max(1).into());
                last.chain(ends(hour).take(counts.hourly.into()))
                    .chain(ends(day).take(counts.daily.into()))
                    .chain(ends(week).take(counts.weekly.into()))
                    .chain(ends(month).take(counts.monthly.into()))
                    .collect()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volumes_keep_a_week_and_four_weekly_backups_unless_the_site_sets_the_days() {
        let script = Script {
            name: "volume@data".into(),
            keep_days: Some(DEFAULT_KEEP_DAYS),
            ..Script::default()
        };
        let start = DateTime::constant(2026, 1, 1, 1, 0, 0, 0);
        let times = Vec::from_iter(start.series(1.day()).take(31));
        let days = |rule: Rule| Vec::from_iter(rule.select(&times).into_iter().map(|it| it + 1));
        let mut policy = Policy::default();
        let rule = Rule::of(&script, &policy);
        assert_eq!(days(rule), [11, 18, 25, 26, 27, 28, 29, 30, 31]);
        assert_eq!(days(rule.promised()), [28, 29, 30, 31]);
        policy.exact_days = true;
        assert_eq!(days(Rule::of(&script, &policy)), [28, 29, 30, 31]);
    }

    #[test]
    fn a_year_of_backups_is_thinned_out() {
        let rules = r#"{"last": 2, "daily": 3, "weekly": 2, "monthly": 3}"#;
        let retention: Retention = serde_json::from_str(rules).unwrap();
        let (start, mut times) = (DateTime::constant(2026, 1, 1, 1, 0, 0, 0), Vec::new());
        for time in start.series(6.hours()).take(366 * 4) {
            times.push(time);
            let kept = Rule::Counts(retention).select(&times);
            times = kept.into_iter().map(|index| times[index]).collect();
        }
        let kept = times.iter().map(|t| t.strftime("%m-%d/%H").to_string());
        assert_eq!(
            Vec::from_iter(kept).join(" "),
            "11-30/19 12-27/19 12-30/19 12-31/19 01-01/13 01-01/19"
        );
        assert_eq!(Rule::Counts(Retention::default()).select(&times).len(), 1);
    }
}
