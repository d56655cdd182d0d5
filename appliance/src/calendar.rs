//! Seconds since 1970 and dates, both ways, in UTC (RFC 3339).

use std::time::{SystemTime, UNIX_EPOCH};

use jiff::civil::{self, Date, DateTime};
use jiff::{SignedDuration, Timestamp};

const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);

/// The system's clock, in seconds since 1970.
pub fn now() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs())
}

/// `2026-11-20T13:04:05Z`.
pub fn rfc3339(seconds: u64) -> String {
    let seconds = i64::try_from(seconds).unwrap_or(i64::MAX);
    format!(
        "{:.0}Z",
        EPOCH.saturating_add(SignedDuration::from_secs(seconds))
    )
}

/// Reads what [`rfc3339`] wrote; `None` for anything else.
pub fn from_rfc3339(text: &str) -> Option<u64> {
    let read = u64::try_from(text.parse::<Timestamp>().ok()?.as_second()).ok()?;
    (rfc3339(read) == text).then_some(read)
}

/// Seconds since 1970 of a moment; an invalid date or one before 1970 counts as 1970.
pub fn seconds(year: i64, month: i64, day: i64, clock: (i64, i64, i64)) -> u64 {
    let (hour, minute, second) = clock;
    let date = || {
        Date::new(
            year.try_into().ok()?,
            month.try_into().ok()?,
            day.try_into().ok()?,
        )
        .ok()
    };
    let seconds = date().map_or(0, |date| {
        date.duration_since(EPOCH.date()).as_secs() + hour * 3600 + minute * 60 + second
    });
    u64::try_from(seconds).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_written_is_read_again_and_nothing_else() {
        for at in [0, 951_782_399, 951_782_400, 1_795_000_000] {
            assert_eq!(from_rfc3339(&rfc3339(at)), Some(at));
        }
        for text in ["", "2026-13-01T00:00:00Z", "2026-01-01 00:00:00Z", "é"] {
            assert_eq!(from_rfc3339(text), None, "{text}");
        }
    }

    #[test]
    fn known_moments_come_out_in_both_directions() {
        for (seconds_since, text, parts) in [
            (0, "1970-01-01T00:00:00Z", (1970, 1, 1, (0, 0, 0))),
            (
                951_782_399,
                "2000-02-28T23:59:59Z",
                (2000, 2, 28, (23, 59, 59)),
            ),
            (
                951_782_400,
                "2000-02-29T00:00:00Z",
                (2000, 2, 29, (0, 0, 0)),
            ),
            (
                1_795_179_845,
                "2026-11-20T13:04:05Z",
                (2026, 11, 20, (13, 4, 5)),
            ),
            (
                4_102_444_800,
                "2100-01-01T00:00:00Z",
                (2100, 1, 1, (0, 0, 0)),
            ),
        ] {
            assert_eq!(rfc3339(seconds_since), text);
            let (year, month, day, clock) = parts;
            assert_eq!(seconds(year, month, day, clock), seconds_since);
        }
    }

    #[test]
    fn every_day_of_eight_centuries_is_its_own_inverse() {
        for at in (0..800 * 366).map(|day| day * 86_400) {
            assert_eq!(from_rfc3339(&rfc3339(at)), Some(at));
        }
    }
}
