//! Unquoted scalars as Docker's YAML library resolves them.

use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Node, Value};

/// The type of an unquoted scalar.
pub(crate) fn resolve(written: String) -> Value {
    match written.as_str() {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "true" | "True" | "TRUE" => Value::Bool {
            value: true,
            written,
        },
        "false" | "False" | "FALSE" => Value::Bool {
            value: false,
            written,
        },
        text if canonical(text).is_some() => Value::Number { written },
        _ => Value::Text(written),
    }
}

/// The string that Docker makes of a scalar. Warns if that differs from what the file says.
pub(crate) fn string(node: &Node, report: &mut Report<'_>) -> Option<String> {
    if let Value::Number { written } = &node.value
        && let Some(number) = canonical(written).filter(|number| number != written)
    {
        report.warn(
            node.place,
            format!("`{written}` is read as the number {number}"),
            "quote it to keep it as written",
        );
        return Some(number);
    }
    node.as_text().map(str::to_owned)
}

/// A number as Go prints it, or `None` if `text` is not a number.
fn canonical(text: &str) -> Option<String> {
    let is_digit = |at: usize| text.as_bytes().get(at).is_some_and(u8::is_ascii_digit);
    let between_digits = |(at, _): (usize, &str)| is_digit(at - 1) && is_digit(at + 1);
    if !text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c))
        || (text.starts_with('.') && !text.match_indices('_').all(between_digits))
    {
        return None;
    }
    let plain = text.replace('_', "").to_ascii_lowercase();
    if let Some(number) = integer(&plain) {
        return Some(number.to_string());
    }
    let number: f64 = plain
        .parse()
        .ok()
        .filter(|number: &f64| number.is_finite())?;
    let scientific = format!("{number:e}");
    let (mantissa, exponent) = scientific.split_once('e')?;
    Some(match exponent.parse::<i32>().ok()? {
        -4..6 => number.to_string(),
        exponent => format!("{mantissa}e{exponent:+03}"),
    })
}

fn integer(text: &str) -> Option<i128> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if unsigned.contains('+') {
        return None;
    }
    let (digits, radix) = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)]
        .into_iter()
        .find_map(|(prefix, radix)| {
            Some((
                unsigned
                    .strip_prefix(prefix)
                    .filter(|rest| !rest.is_empty())?,
                radix,
            ))
        })?;
    let magnitude = i128::from(u64::from_str_radix(digits, radix).ok()?);
    let number = if text.starts_with('-') {
        -magnitude
    } else {
        magnitude
    };
    (unsigned == text || i64::try_from(number).is_ok()).then_some(number)
}
