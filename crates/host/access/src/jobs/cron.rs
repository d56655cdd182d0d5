//! The forms of crontab(5) that cronexpr lacks, and errors that name the field.

const FIELDS: [(&str, &str); 5] = [
    ("minute", "0-59"),
    ("hour", "0-23"),
    ("day", "1-31"),
    ("month", "1-12 or JAN-DEC"),
    ("weekday", "0-7 or SUN-SAT"),
];

/// Rewrites an expression so that the hosts of every release can parse it. One that they accept keeps its form.
pub(super) fn normalize(cron: &str) -> String {
    let cron = cron.to_uppercase();
    let cron = match cron.trim() {
        "@HOURLY" => "0 * * * *",
        "@DAILY" | "@MIDNIGHT" => "0 0 * * *",
        "@WEEKLY" => "0 0 * * 0",
        "@MONTHLY" => "0 0 1 * *",
        "@YEARLY" | "@ANNUALLY" => "0 0 1 1 *",
        other => other,
    };
    let fields = cron.split_ascii_whitespace().enumerate();
    let fields = fields.map(|field| match field {
        (0, "*/60") | (1, "*/24") => "0".to_owned(),
        (4, list) => Vec::from_iter(list.split(',').map(weekdays)).join(","),
        (_, other) => other.to_owned(),
    });
    Vec::from_iter(fields).join(" ")
}

/// Sunday is 7 at the end of a range.
fn weekdays(item: &str) -> String {
    let is_sunday = |day: &str| day == "SUN" || day.parse::<u8>() == Ok(0);
    let (range, step) = item.split_at(item.find('/').unwrap_or(item.len()));
    match range.split_once('-') {
        Some((first, last)) if is_sunday(last) && !is_sunday(first) => format!("{first}-7{step}"),
        _ => item.to_owned(),
    }
}

/// Describes the first invalid field of a normalized expression.
pub(super) fn invalid_field(cron: &str) -> Option<String> {
    let mut fields = cron.split(' ').zip(FIELDS).enumerate();
    fields.find_map(|(index, (text, (name, values)))| {
        let mut alone = ["*", "*", "*", "*", "*", "UTC"];
        alone[index] = text;
        let error = cronexpr::parse_crontab(&alone.join(" ")).err()?.to_string();
        Some(match error.rsplit("^ ").next()? {
            "malformed expression" => {
                format!("{name} `{text}`: expected `*` or values in {values}")
            }
            cause => format!("{name} `{text}`: {cause}"),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_forms_that_cronexpr_rejects_are_rewritten() {
        for (written, stored) in [
            (" @daily\n", "0 0 * * *"),
            ("*/60 */24 * * *", "0 0 * * *"),
            ("0 3 * * sat-sun,1-0/2", "0 3 * * SAT-7,1-7/2"),
            (
                "*/24  3 * * sun-sun,0-0,sun-tue",
                "*/24 3 * * SUN-SUN,0-0,SUN-TUE",
            ),
        ] {
            assert_eq!(normalize(written), stored);
            assert_eq!(invalid_field(stored), None);
        }
    }
}
