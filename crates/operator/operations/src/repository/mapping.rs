//! Reads a variable that is a mapping with the hosts' own parser, and traces its errors to a key.

use hive_repository::Error;
use hive_site::redact;
use serde_json::Value;

use crate::error::Result;
use crate::site::hive_variables::Variables;

/// Mappings whose values are strings, even if they are written without quotes.
const STRINGS: [&str; 2] = ["environment", "headers"];
/// Numbers that may be quoted, as templates often leave them.
const NUMBERS: [&str; 9] = [
    "keep_daily",
    "repeat_hours",
    "delay_seconds",
    "max_image_age_days",
    "last",
    "hourly",
    "daily",
    "weekly",
    "monthly",
];

/// Parses the variable `name`, if it is set.
pub(super) fn read<T>(
    variables: &Variables<'_>,
    name: &str,
    parse: impl Fn(Value) -> Result<T, Error>,
) -> Result<Option<T>> {
    let Some(mut value) = variables.value(name)? else {
        return Ok(None);
    };
    // serde would assign the items of a list to the keys in their order.
    if value.is_array() {
        return Err(variables.invalid(name, &[], "it must be a mapping"));
    }
    coerce(variables, name, &mut value);
    let error = match parse(value.clone()) {
        Ok(parsed) => return Ok(Some(parsed)),
        Err(error) => error,
    };
    let message = error.to_string();
    let is_unknown = ["unknown key", "unknown field"]
        .iter()
        .any(|start| message.starts_with(start));
    let is_about_value = matches!(error, Error::Json(_)) && !message.starts_with("missing field");
    let keys = match is_unknown || is_about_value {
        true => culprit(value, |value| {
            parse(value).is_err_and(|other| other.to_string() == message)
        }),
        false => Vec::from_iter(
            message
                .split('`')
                .nth(1)
                .unwrap_or_default()
                .split('.')
                .map(str::to_owned),
        ),
    };
    let path = keys.join(".");
    let cause = match &error {
        _ if is_unknown => {
            // A typo can turn a part of a password into a key.
            let is_secret = keys.last().is_none_or(|key| {
                redact::is_in_decrypted(key)
                    || !key
                        .chars()
                        .all(|c| c.is_ascii_alphanumeric() || "_-".contains(c))
            });
            let known = message
                .rsplit_once("expected ")
                .map_or("", |(_, known)| known);
            format!(
                "unknown key `{}`; expected {known}",
                if is_secret { redact::HIDDEN } else { &path }
            )
        }
        Error::Json(error) => explain(error, &path),
        _ => message,
    };
    Err(variables.invalid(
        name,
        &Vec::from_iter(keys.iter().map(String::as_str)),
        &cause,
    ))
}

fn coerce(variables: &Variables<'_>, name: &str, value: &mut Value) {
    for (key, value) in value.as_object_mut().into_iter().flatten() {
        if NUMBERS.contains(&key.as_str())
            && let Some(Ok(number)) = value.as_str().map(|text| text.trim().parse::<u64>())
        {
            *value = number.into();
        }
        let entries = value
            .as_object_mut()
            .filter(|_| STRINGS.contains(&key.as_str()));
        for (inner, value) in entries.into_iter().flatten() {
            if value.is_number() || value.is_boolean() {
                // YAML reads an ID with leading zeros as an octal number.
                let written = variables
                    .locate(name, &[key, inner])
                    .and_then(|place| place.literal);
                *value = written.unwrap_or_else(|| value.to_string()).into();
            }
        }
    }
}

/// The path of the key that causes an error, found by removing keys until `fails` no longer holds.
fn culprit(mut value: Value, fails: impl Fn(Value) -> bool) -> Vec<String> {
    /// The settings have no deeper mappings.
    const MAX_DEPTH: usize = 2;
    let mut path: Vec<String> = Vec::new();
    fn mapping<'v>(
        value: &'v mut Value,
        path: &[String],
    ) -> Option<&'v mut serde_json::Map<String, Value>> {
        path.iter()
            .try_fold(value, |value, key| value.get_mut(key))?
            .as_object_mut()
    }
    while path.len() < MAX_DEPTH {
        let keys = Vec::from_iter(
            mapping(&mut value, &path)
                .into_iter()
                .flatten()
                .map(|(key, _)| key.clone()),
        );
        let found = keys.into_iter().find(|key| {
            let mut without = value.clone();
            mapping(&mut without, &path).map(|entries| entries.remove(key));
            let is_innocent = fails(without.clone());
            if is_innocent {
                value = without;
            }
            !is_innocent
        });
        match found {
            Some(key) => path.push(key),
            None => break,
        }
    }
    path
}

/// Describes a type error of the value at `path` in YAML's terms, without the value.
pub(super) fn explain(error: &serde_json::Error, path: &str) -> String {
    let message = redact::json_error(error);
    let Some((_, expected)) = message.rsplit_once(", expected ") else {
        return message.replace("missing field", "it lacks the key");
    };
    let expected = match expected {
        "a string" => "a string; put it in quotes",
        "a sequence" => "a list",
        "a boolean" => "true or false",
        "u16" => "a whole number up to 65535",
        "u32" if path.ends_with("seconds") => "a whole number of seconds",
        "u32" => "a whole number",
        "a nonzero u32" => "a whole number greater than 0",
        other if other == "a map" || other.starts_with("struct ") => "a mapping",
        other => other,
    };
    match path {
        "" => format!("it must be {expected}"),
        path => format!("`{path}` must be {expected}"),
    }
}
