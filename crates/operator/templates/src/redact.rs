//! Keeps decrypted text and credentials out of messages.
//!
//! A decrypted value can reach a message through any template, so this module remembers what the process has
//! decrypted, and the code that prints masks it.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use minijinja::value::{Value, ValueKind};

/// Replaces a secret.
pub const HIDDEN: &str = "(hidden)";
/// Shorter values are masked only in quotes, since they also occur as ordinary words.
const MIN_BARE_LENGTH: usize = 8;
const QUOTES: [char; 3] = ['`', '"', '\''];

struct Decrypted {
    texts: BTreeSet<String>,
    values: BTreeSet<String>,
}

fn decrypted() -> MutexGuard<'static, Decrypted> {
    static DECRYPTED: Mutex<Decrypted> = Mutex::new(Decrypted {
        texts: BTreeSet::new(),
        values: BTreeSet::new(),
    });
    DECRYPTED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Remembers a decrypted value, or a decrypted file and the values on its lines.
pub(crate) fn remember(text: &str) {
    let mut decrypted = decrypted();
    // The values of a definition are names of stages, hosts and services, which messages need.
    if decrypted.texts.insert(text.to_owned())
        && !text.lines().any(|line| line.starts_with("plugin:"))
    {
        let lines = text
            .lines()
            .map(|line| line.trim().trim_start_matches("- "));
        let values = lines
            .filter(|line| !line.ends_with(':') && !line.starts_with('#'))
            .map(|line| line.split_once(": ").map_or(line, |(_, value)| value))
            .flat_map(|value| [value, value.split(" #").next().unwrap_or(value)])
            .map(|value| value.trim().trim_matches(QUOTES))
            .filter(|value| !value.is_empty());
        let mut values = Vec::from_iter(values.map(str::to_owned));
        for document in crate::yaml::read_documents(text).unwrap_or_default() {
            scalars(&document, 0, &mut values);
        }
        for value in values.into_iter().filter(|value| !value.is_empty()) {
            // Messages also quote values as Rust and JSON strings.
            for escaped in [
                format!("{value:?}"),
                serde_json::Value::from(value.as_str()).to_string(),
            ] {
                decrypted
                    .values
                    .insert(escaped[1..escaped.len() - 1].to_owned());
            }
            decrypted.values.insert(value);
        }
    }
}

/// Collects the values that are not alone on a line, as in flow style. A nested key without a value counts too:
/// it is what YAML makes of `{password:secret}`, or of the part after a comma in an unquoted password.
fn scalars(value: &Value, depth: usize, found: &mut Vec<String>) {
    match value.kind() {
        ValueKind::String | ValueKind::Number => found.push(value.to_string()),
        ValueKind::Seq | ValueKind::Map => {
            for item in value.try_iter().into_iter().flatten() {
                let inner = (value.kind() == ValueKind::Map)
                    .then(|| value.get_item(&item).ok())
                    .flatten();
                let inner = inner.filter(|inner| depth == 0 || !inner.is_none());
                scalars(&inner.unwrap_or(item), depth + 1, found);
            }
        }
        _ => {}
    }
}

/// Whether `part` occurs anywhere in what this process decrypted.
pub fn is_in_decrypted(part: &str) -> bool {
    decrypted().texts.iter().any(|text| text.contains(part))
}

/// Whether `text` is the whole plaintext of something that this process decrypted.
pub fn is_decrypted(text: &str) -> bool {
    decrypted().texts.contains(text)
}

/// Masks every decrypted value in a message.
pub fn values(message: &str) -> String {
    let decrypted = decrypted();
    let mut values = Vec::from_iter(&decrypted.values);
    values.sort_by_key(|value| std::cmp::Reverse(value.len()));
    let mut message = quoted(message, |text| decrypted.values.contains(text));
    for value in values.iter().filter(|value| value.len() >= MIN_BARE_LENGTH) {
        message = message.replace(*value, HIDDEN);
    }
    message
}

/// Masks the quoted parts of a message for which `is_secret` holds.
pub fn quoted(message: &str, is_secret: impl Fn(&str) -> bool) -> String {
    let (mut masked, mut rest) = (String::new(), message);
    while let Some(start) = rest.find(QUOTES) {
        let (before, after) = rest.split_at(start + 1);
        masked += before;
        rest = match after.split_once(&before[start..]) {
            Some((inside, tail)) if !inside.is_empty() && is_secret(inside) => {
                masked += HIDDEN;
                masked += &before[start..];
                tail
            }
            _ => after,
        };
    }
    masked + rest
}

/// The message of a JSON error without the value that it quotes.
pub fn json_error(error: &serde_json::Error) -> String {
    let message = error.to_string();
    let quoting = [
        "invalid type",
        "invalid value",
        "unknown variant",
        "unknown field",
    ];
    match quoting.into_iter().find(|start| message.starts_with(start)) {
        None => message,
        Some(start) => match message.rsplit_once(", expected ") {
            Some((_, expected)) => format!("{start}, expected {expected}"),
            None => start.to_owned(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_values_are_masked_only_in_quotes() {
        remember("pin: 'k9x' # note\nkeys:\n  - long-value-1\n");
        assert_eq!(
            values("it's `k9x`, k9x, `pin` and long-value-1"),
            "it's `(hidden)`, k9x, `pin` and (hidden)"
        );
    }

    #[test]
    fn values_are_masked_wherever_they_are_in_the_document() {
        remember("a: {b: flow-7, c: [7431, \"x\\\"y\\tz\"], d: head-7,tail-7, e:glued-7}\n");
        for value in ["flow-7", "7431", "x\"y\tz", "tail-7", "e:glued-7"] {
            assert_eq!(values(&format!("`{value}`")), "`(hidden)`");
        }
        assert_eq!(
            values(&format!("`{}`", "x\"y\tz".escape_debug())),
            "`(hidden)`"
        );
    }

    #[test]
    fn json_errors_keep_the_expectation_and_position() {
        let error = serde_json::from_str::<Vec<u8>>(r#"["a, expected b"]"#).unwrap_err();
        assert_eq!(
            json_error(&error),
            "invalid type, expected u8 at line 1 column 16"
        );
    }
}
