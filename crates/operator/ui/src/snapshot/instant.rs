//! Times as engines write them: RFC 3339 with up to nine digits after the second.

use super::Instant;

/// Milliseconds since 1970; `None` for what is no time, and for Go's zero time, which means "never".
pub fn parse(text: &str) -> Option<Instant> {
    let time: jiff::Timestamp = text.parse().ok()?;
    (jiff::tz::Offset::UTC.to_datetime(time).year() > 1).then(|| time.as_millisecond())
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn times_of_engines_are_read() {
        assert_eq!(parse("1970-01-01T00:00:00Z"), Some(0));
        assert_eq!(
            parse("2026-11-20T17:40:40.123456789Z"),
            Some(1_795_196_440_123)
        );
        assert_eq!(parse("2026-11-20T17:40:40.1Z"), Some(1_795_196_440_100));
        assert_eq!(parse("2026-11-20T18:40:40+01:00"), Some(1_795_196_440_000));
        assert_eq!(parse("2024-02-29T12:00:00Z"), Some(1_709_208_000_000));
    }

    #[test]
    fn what_is_no_time_is_none() {
        for text in [
            "",
            "0001-01-01T00:00:00Z",
            "yesterday",
            "2026-11-20",
            "2026-13-20T00:00:00Z",
            "2026-11-20T17:40:40",
            "2026-11-20T17:40:40.Z",
            "2026-11-20T17:40:40+1",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
