//! Python's `datetime` and `timedelta`. All times are UTC.

use std::fmt;
use std::sync::Arc;

use jiff::SignedDuration;
use jiff::civil::{self, Date, DateTime};
use jiff::fmt::strtime::{BrokenDownTime, Config, PosixCustom};
use jiff::tz::Offset;
use minijinja::value::{Object, ObjectRepr};

use super::arguments::Arguments;
use super::value;
use crate::{Error, Value};

const DAY: i64 = 86_400;
pub(crate) const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);
const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
/// A moment.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Moment {
    seconds: i64,
    microseconds: u32,
}

/// The number that a text begins with, of so many digits at most.
fn number(rest: &mut &str, width: usize) -> Option<i64> {
    let digits = rest.bytes().take(width).take_while(u8::is_ascii_digit);
    let (digits, after) = rest.split_at(digits.count());
    *rest = after;
    digits.parse().ok()
}

/// What is between two moments.
#[derive(Debug, Clone, Copy)]
struct Span {
    microseconds: i128,
}

impl Moment {
    fn civil(self) -> DateTime {
        let nanoseconds = self.microseconds as i32 * 1000;
        EPOCH.saturating_add(SignedDuration::new(self.seconds, nanoseconds))
    }

    /// An unknown directive stays as it is written.
    pub(crate) fn formatted(self, format: &str) -> String {
        // jiff's `%f` has a variable width, and its `%Z` needs a zone database.
        let translate = |part: &str| part.replace("%f", "%6f").replace("%Z", "UTC");
        let format = Vec::from_iter(format.split("%%").map(translate)).join("%%");
        let mut time = BrokenDownTime::from(self.civil());
        time.set_offset(Some(Offset::UTC));
        let config = Config::new().custom(PosixCustom::new()).lenient(true);
        time.to_string_with_config(&config, &format)
            .unwrap_or(format)
    }

    /// A text read by a format. jiff's parser lacks Python's defaults and its forms of `%z` and `%Z`.
    pub(crate) fn parsed(text: &str, format: &str) -> Option<Moment> {
        let (mut year, mut month, mut day) = (1900, 1, 1);
        let (mut hour, mut minute, mut second, mut micro, mut offset) = (0, 0, 0, 0, 0);
        let mut afternoon = None;
        let mut rest = text;
        let expanded = format.replace("%F", "%Y-%m-%d").replace("%T", "%H:%M:%S");
        let mut chars = expanded.chars();
        while let Some(next) = chars.next() {
            if next.is_whitespace() {
                rest = rest.trim_start();
                continue;
            }
            if next != '%' {
                rest = rest.strip_prefix(next)?;
                continue;
            }
            match chars.next()? {
                'Y' => year = number(&mut rest, 4)?,
                'y' => {
                    let short = number(&mut rest, 2)?;
                    year = if short < 69 {
                        2000 + short
                    } else {
                        1900 + short
                    };
                }
                'm' => month = number(&mut rest, 2)?,
                'd' => day = number(&mut rest, 2)?,
                'H' | 'I' => hour = number(&mut rest, 2)?,
                'M' => minute = number(&mut rest, 2)?,
                'S' => second = number(&mut rest, 2)?,
                'f' => {
                    let before = rest;
                    let digits = number(&mut rest, 6)?;
                    let length = u32::try_from(before.len() - rest.len()).ok()?;
                    micro = digits * 10i64.pow(6 - length.min(6));
                    continue;
                }
                's' => {
                    let seconds = number(&mut rest, 19)?;
                    return rest.is_empty().then_some(Moment {
                        seconds,
                        microseconds: 0,
                    });
                }
                'p' => {
                    let half = rest.get(..2)?.to_uppercase();
                    afternoon = Some(half == "PM");
                    rest = &rest[2..];
                }
                'z' => {
                    if let Some(after) = rest.strip_prefix('Z') {
                        rest = after;
                    } else {
                        let sign = if rest.starts_with('-') { -1 } else { 1 };
                        let digits: String = rest[1.min(rest.len())..]
                            .chars()
                            .filter(|c| *c != ':')
                            .collect();
                        let hours: i64 = digits.get(..2)?.parse().ok()?;
                        let minutes: i64 = digits.get(2..4)?.parse().ok()?;
                        offset = sign * (hours * 3600 + minutes * 60);
                        rest = "";
                    }
                }
                'b' | 'B' | 'h' => {
                    let lower = rest.to_lowercase();
                    let at = MONTHS
                        .iter()
                        .position(|name| lower.starts_with(&name[..3].to_lowercase()))?;
                    let long = MONTHS[at].to_lowercase();
                    let length = if lower.starts_with(&long) {
                        long.len()
                    } else {
                        3
                    };
                    rest = &rest[length..];
                    month = at as i64 + 1;
                }
                'a' | 'A' => rest = rest.trim_start_matches(|c: char| c.is_alphabetic()),
                'Z' => rest = rest.trim_start_matches(|c: char| c.is_ascii_uppercase()),
                '%' => rest = rest.strip_prefix('%')?,
                _ => return None,
            }
        }
        match afternoon {
            Some(true) if hour < 12 => hour += 12,
            Some(false) if hour == 12 => hour = 0,
            _ => {}
        }
        let date = Date::new(
            year.try_into().ok()?,
            month.try_into().ok()?,
            day.try_into().ok()?,
        )
        .ok()?;
        let valid = hour < 24 && minute < 60 && second < 62;
        (valid && rest.is_empty()).then(|| Moment {
            seconds: date.duration_since(EPOCH.date()).as_secs()
                + hour * 3600
                + minute * 60
                + second
                - offset,
            microseconds: u32::try_from(micro).unwrap_or(0),
        })
    }

    fn microseconds(self) -> i128 {
        i128::from(self.seconds) * 1_000_000 + i128::from(self.microseconds)
    }

    pub(crate) fn from_microseconds(microseconds: i128) -> Moment {
        Moment {
            seconds: microseconds.div_euclid(1_000_000) as i64,
            microseconds: microseconds.rem_euclid(1_000_000) as u32,
        }
    }
}

impl Object for Moment {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Plain
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let time = self.civil();
        Some(Value::from(match key.as_str()? {
            "year" => time.year().into(),
            "month" => time.month().into(),
            "day" => time.day().into(),
            "hour" => time.hour().into(),
            "minute" => time.minute().into(),
            "second" => time.second().into(),
            "microsecond" => i64::from(self.microseconds),
            _ => return None,
        }))
    }

    fn render(self: &Arc<Self>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.formatted(match self.microseconds {
            0 => "%Y-%m-%d %H:%M:%S",
            _ => "%Y-%m-%d %H:%M:%S.%f",
        }))
    }
}

impl Object for Span {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Plain
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let seconds = self.microseconds.div_euclid(1_000_000);
        Some(value::from_integer(match key.as_str()? {
            "days" => seconds.div_euclid(i128::from(DAY)),
            "seconds" => seconds.rem_euclid(i128::from(DAY)),
            "microseconds" => self.microseconds.rem_euclid(1_000_000),
            _ => return None,
        }))
    }

    fn render(self: &Arc<Self>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.microseconds.div_euclid(1_000_000);
        let days = seconds.div_euclid(i128::from(DAY));
        let rest = seconds.rem_euclid(i128::from(DAY));
        if days != 0 {
            write!(f, "{days} day{}, ", if days.abs() == 1 { "" } else { "s" })?;
        }
        write!(f, "{}:{:02}:{:02}", rest / 3600, rest / 60 % 60, rest % 60)?;
        match self.microseconds.rem_euclid(1_000_000) {
            0 => Ok(()),
            micro => write!(f, ".{micro:06}"),
        }
    }
}

/// Python's name for the type, if it is one of these.
pub(crate) fn type_name(found: &Value) -> Option<&'static str> {
    if found.downcast_object_ref::<Moment>().is_some() {
        return Some("datetime");
    }
    found.downcast_object_ref::<Span>().map(|_| "timedelta")
}

/// Arithmetic with moments and what is between them.
pub(crate) fn subtract(operator: &str, left: &Value, right: &Value) -> Option<Value> {
    let moment = |found: &Value| found.downcast_object_ref::<Moment>().copied();
    let span = |found: &Value| found.downcast_object_ref::<Span>().copied();
    let sign = match operator {
        "-" => -1,
        "+" => 1,
        _ => return None,
    };
    if let (Some(left), Some(right), "-") = (moment(left), moment(right), operator) {
        return Some(Value::from_object(Span {
            microseconds: left.microseconds() - right.microseconds(),
        }));
    }
    let right = span(right)?.microseconds * sign;
    if let Some(left) = moment(left) {
        let moment = Moment::from_microseconds(left.microseconds() + right);
        return Some(Value::from_object(moment));
    }
    let left = span(left)?.microseconds;
    Some(Value::from_object(Span {
        microseconds: left + right,
    }))
}

/// Methods of moments and spans.
pub(crate) fn method(
    object: &Value,
    name: &str,
    arguments: &Arguments,
) -> Option<Result<Value, Error>> {
    if let Some(span) = object.downcast_object_ref::<Span>() {
        return (name == "total_seconds")
            .then(|| Ok(Value::from(span.microseconds as f64 / 1_000_000.0)));
    }
    let moment = object.downcast_object_ref::<Moment>()?;
    let weekday = moment.civil().weekday();
    Some(Ok(match name {
        "strftime" => match arguments.need_text(0, "format") {
            Ok(format) => Value::from(moment.formatted(&format)),
            Err(error) => return Some(Err(error)),
        },
        "isoformat" => Value::from(moment.formatted(match moment.microseconds {
            0 => "%Y-%m-%dT%H:%M:%S",
            _ => "%Y-%m-%dT%H:%M:%S.%f",
        })),
        "timestamp" => Value::from(moment.microseconds() as f64 / 1_000_000.0),
        "date" => Value::from(moment.formatted("%Y-%m-%d")),
        "time" => Value::from(moment.formatted("%H:%M:%S")),
        "weekday" => Value::from(weekday.to_monday_zero_offset()),
        "isoweekday" => Value::from(weekday.to_monday_one_offset()),
        _ => return None,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directives_are_those_of_python() {
        let moment = Moment::from_microseconds(1_441_357_287_000_120);
        for (format, expected) in [
            (
                "%y %C %I %p %f %u %w %W %s",
                "15 20 09 AM 000120 5 5 35 1441357287",
            ),
            (
                "%e|%-d %-m %-H %B %h %A %Z %z",
                " 4|4 9 9 September Sep Friday UTC +0000",
            ),
            (
                "%F %T %X %R %D %x",
                "2015-09-04 09:01:27 09:01:27 09:01 09/04/15 09/04/15",
            ),
            ("%c%n%t%%f %! %", "Fri Sep  4 09:01:27 2015\n\t%f %! %"),
        ] {
            assert_eq!(moment.formatted(format), expected);
        }
        for (text, expected) in [
            ("9999-12-31", "9999-12-31 99"),
            ("1950-01-01", "1950-01-01 50"),
        ] {
            let moment = Moment::parsed(text, "%F").unwrap();
            assert_eq!(moment.formatted("%F %y"), expected);
        }
    }
}
