//! Points and lengths of time, as docker writes them and as people do.

/// Seconds since 1970 of an RFC 3339 time (`2026-01-02T03:04:05.6Z`, `…+01:00`).
pub fn seconds(text: &str) -> Option<u64> {
    u64::try_from(text.parse::<jiff::Timestamp>().ok()?.as_second()).ok()
}

/// A length of time in its largest unit: `9 s`, `4 min`, `3 h`, `12 days`.
pub fn span(seconds: u64) -> String {
    match seconds {
        0..=119 => format!("{seconds} s"),
        120..=7199 => format!("{} min", seconds / 60),
        7200..=172_799 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86400),
    }
}

/// `90s`, `10m`, `2h`, `1h30m`, `7d`: so many seconds.
pub fn length(text: &str) -> Option<u64> {
    let mut total = 0_u64;
    let mut rest = text;
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_ascii_digit())?;
        let count: u64 = rest.get(..end)?.parse().ok()?;
        let unit = match rest.as_bytes()[end] {
            b's' => 1,
            b'm' => 60,
            b'h' => 3600,
            b'd' => 86400,
            _ => return None,
        };
        total = total.checked_add(count.checked_mul(unit)?)?;
        rest = &rest[end + 1..];
    }
    (!text.is_empty()).then_some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_counted_from_1970() {
        assert_eq!(seconds("1970-01-01T00:00:00Z"), Some(0));
        assert_eq!(
            seconds("2026-01-02T03:04:05.123456789Z"),
            Some(1_767_323_045)
        );
        assert_eq!(seconds("2024-02-29T12:00:00+02:30"), Some(1_709_199_000));
        for wrong in [
            "",
            "yesterday",
            "2026-13-01T00:00:00Z",
            "2026-01-02T03:04:05",
            "2026-01-02",
        ] {
            assert_eq!(seconds(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn spans_are_told_in_their_largest_unit() {
        let told = [0, 119, 120, 7200, 172_800].map(span);
        assert_eq!(told, ["0 s", "119 s", "2 min", "2 h", "2 days"]);
    }

    #[test]
    fn lengths_are_read_as_people_write_them() {
        let read = ["90s", "1h30m", "7d", "5", "", "1w"].map(length);
        assert_eq!(
            read,
            [Some(90), Some(5400), Some(604_800), None, None, None]
        );
    }
}
