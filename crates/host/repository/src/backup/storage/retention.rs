//! Retention by count.

use std::collections::BTreeSet;

use jiff::civil::DateTime;
use serde::{Deserialize, Serialize};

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

impl Retention {
    /// Those of `times` that are kept: the newest ones, and the last of each of the newest periods.
    pub(crate) fn select(&self, times: &BTreeSet<DateTime>) -> BTreeSet<DateTime> {
        let rules = [
            (self.last.max(1), "%F %T"),
            (self.hourly, "%F %H"),
            (self.daily, "%F"),
            (self.weekly, "%G %V"),
            (self.monthly, "%Y %m"),
        ];
        let mut kept = BTreeSet::new();
        for (count, period) in rules {
            let mut newest = Vec::from_iter(times.iter().rev().copied());
            newest.dedup_by_key(|time| time.strftime(period).to_string());
            kept.extend(newest.into_iter().take(count.into()));
        }
        kept
    }
}

#[cfg(test)]
mod tests {
    use jiff::ToSpan as _;

    use super::*;

    #[test]
    fn a_year_of_backups_is_thinned_out() {
        let rules = r#"{"last": 2, "daily": 3, "weekly": 2, "monthly": 3}"#;
        let retention: Retention = serde_json::from_str(rules).unwrap();
        let (start, mut times) = (DateTime::constant(2026, 1, 1, 1, 0, 0, 0), BTreeSet::new());
        for time in start.series(6.hours()).take(366 * 4) {
            times.insert(time);
            times = retention.select(&times);
        }
        let kept = times.iter().map(|t| t.strftime("%m-%d/%H").to_string());
        assert_eq!(
            Vec::from_iter(kept).join(" "),
            "11-30/19 12-27/19 12-30/19 12-31/19 01-01/13 01-01/19"
        );
        assert_eq!(Retention::default().select(&times).len(), 1);
    }
}
