//! Dates: `now()`, `strftime`, `to_datetime`. All times are UTC.

use std::time::UNIX_EPOCH;

use jiff::SignedDuration;

use super::Filter;
use crate::evaluation::Evaluator;
use crate::python::arguments::Arguments;
use crate::python::datetime::{EPOCH, Moment};
use crate::python::value;
use crate::{Error, ErrorKind, Value};

pub(super) const FILTERS: &[(&str, Filter)] =
    &[("strftime", strftime), ("to_datetime", to_datetime)];

fn current(evaluator: &Evaluator<'_>) -> Moment {
    let since = evaluator.surroundings.now().duration_since(UNIX_EPOCH);
    Moment::from_microseconds(since.map_or(0, |since| since.as_micros() as i128))
}

/// `now(utc=…, fmt=…)`.
pub(crate) fn now(evaluator: &Evaluator<'_>, arguments: &Arguments) -> Result<Value, Error> {
    let moment = current(evaluator);
    Ok(match arguments.text(1, "fmt")? {
        Some(format) if !format.is_empty() => Value::from(moment.formatted(&format)),
        _ => Value::from_object(moment),
    })
}

fn strftime(evaluator: &mut Evaluator<'_>, arguments: &Arguments) -> Result<Value, Error> {
    let format = arguments.input_text()?;
    let moment = match arguments.get(1, "second") {
        Some(second) if !second.is_none() => {
            let number = value::float(second)
                .or_else(|| crate::python::number::parse_float(second.as_str()?));
            let number = number.ok_or_else(|| {
                Error::new(
                    ErrorKind::Operation,
                    format!("{} is not a number of seconds", value::described(second)),
                )
            })?;
            if EPOCH
                .checked_add(SignedDuration::from_secs(number as i64))
                .is_err()
            {
                return Err(Error::new(
                    ErrorKind::Operation,
                    format!("timestamp {number} is out of range"),
                )
                .with_next_step("pass seconds since 1970, up to the year 9999"));
            }
            Moment::from_microseconds((number * 1_000_000.0).round() as i128)
        }
        _ => current(evaluator),
    };
    Ok(Value::from(moment.formatted(&format)))
}

fn to_datetime(_: &mut Evaluator<'_>, arguments: &Arguments) -> Result<Value, Error> {
    let text = arguments.input_text()?;
    let format = arguments
        .text(1, "format")?
        .unwrap_or_else(|| "%Y-%m-%d %H:%M:%S".into());
    let moment = Moment::parsed(&text, &format).ok_or_else(|| {
        Error::new(
            ErrorKind::Operation,
            format!("`{text}` is not a date as the format `{format}` says"),
        )
    })?;
    Ok(Value::from_object(moment))
}
