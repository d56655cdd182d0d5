//! Days and times for people and certificates, in UTC.

use jiff::civil::{DateTime, datetime};
use jiff::{SignedDuration, Timestamp};

/// The UTC date and time of a Unix time, limited to the years -9999 to 9999.
pub fn utc(unix: i64) -> DateTime {
    datetime(1970, 1, 1, 0, 0, 0, 0).saturating_add(SignedDuration::from_secs(unix))
}

/// The time now: `2026-11-20 17:40:40 +0000`.
pub fn now() -> String {
    text(Timestamp::now().as_second())
}

fn text(unix: i64) -> String {
    utc(unix).strftime("%F %T +0000").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_in_utc() {
        assert_eq!(text(951_782_399), "2000-02-28 23:59:59 +0000");
        assert_eq!(text(951_782_400), "2000-02-29 00:00:00 +0000");
    }
}
