//! From YAML nodes to the values that templates work with, and back.
//!
//! Variables mean what they mean to Ansible, which reads YAML 1.1: a bare `yes` is true, `0644` is
//! octal, `1_000` is a number.

use hive_templates::Value;
use minijinja::value::ValueKind;

use super::time;
use crate::SourceFile;
use crate::yaml::report::Place;
use crate::yaml::tree::{self, Entry, Node};

/// How an encrypted text begins.
const VAULT: &str = "$ANSIBLE_VAULT";

/// Whether a text is encrypted.
pub(crate) fn is_encrypted(text: &str) -> bool {
    text.starts_with(VAULT)
}

/// The value of a node, its templates as they are written.
pub(crate) fn plain(node: &Node, sources: &[SourceFile]) -> Value {
    match &node.value {
        tree::Value::Null => Value::from(()),
        tree::Value::Bool { value, .. } => Value::from(*value),
        tree::Value::Number { written } => number(written),
        tree::Value::Text(text) => {
            bare_time(node, text, sources).map_or_else(|| Value::from(text.as_str()), Value::from)
        }
        tree::Value::List(items) => items.iter().map(|item| plain(item, sources)).collect(),
        tree::Value::Map(entries) => Value::from_pairs(
            entries
                .iter()
                .map(|entry| (key(entry, sources), plain(&entry.node, sources))),
        ),
    }
}

/// The key of an entry: a whole number without quotes is one.
pub(crate) fn key(entry: &Entry, sources: &[SourceFile]) -> Value {
    let text = entry.key.as_str();
    let digits = text.bytes().all(|b| b.is_ascii_digit());
    // `007` is another number to YAML 1.1, and hardly meant as one.
    let whole = digits && (text == "0" || !text.starts_with('0'));
    match text.parse::<i64>() {
        Ok(number) if whole && is_bare(entry.place, text, sources) => Value::from(number),
        _ => Value::from(text),
    }
}

/// A point in time, which YAML 1.1 knows as such, in the notation in which it is printed.
fn bare_time(node: &Node, text: &str, sources: &[SourceFile]) -> Option<String> {
    (time::begins_like_one(text) && is_bare(node.place, text, sources))
        .then(|| time::normal(text))
        .flatten()
}

/// Whether a text stands in its file without quotes.
fn is_bare(place: Place, text: &str, sources: &[SourceFile]) -> bool {
    let source = sources.get(place.file);
    let line = source.and_then(|s| s.text.lines().nth(place.line.saturating_sub(1)));
    line.is_some_and(|line| {
        let rest: String = line.chars().skip(place.column - 1).collect();
        rest.starts_with(text)
    })
}

/// A number as it is written. Templates and `!!float` also produce notations that YAML 1.1 lacks.
fn number(written: &str) -> Value {
    hive_templates::resolve_yaml_scalar(written)
        .or_else(|| written.parse::<f64>().ok().map(Value::from))
        .unwrap_or_else(|| Value::from(written))
}

/// A value as a node that stands where its template stands. `None` for what can't be written down.
pub(crate) fn node(value: &Value, place: Place) -> Option<Node> {
    let value = match value.kind() {
        ValueKind::None => tree::Value::Null,
        ValueKind::Bool => tree::Value::Bool {
            value: value.is_true(),
            written: value.to_string(),
        },
        ValueKind::Number => tree::Value::Number {
            written: value.to_string(),
        },
        ValueKind::String | ValueKind::Bytes => tree::Value::Text(
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned),
        ),
        ValueKind::Seq | ValueKind::Iterable => tree::Value::List(
            value
                .try_iter()
                .ok()?
                .map(|item| node(&item, place))
                .collect::<Option<_>>()?,
        ),
        ValueKind::Map => tree::Value::Map(
            value
                .try_iter()
                .ok()?
                .map(|key| {
                    let item = value.get_item(&key).ok()?;
                    Some(Entry {
                        key: key.to_string(),
                        place,
                        node: node(&item, place)?,
                    })
                })
                .collect::<Option<_>>()?,
        ),
        _ => return None,
    };
    Some(Node { value, place })
}

/// The place of some bytes of a scalar's text in its file; the scalar's own place when they can't be
/// found there, as they are written with escapes or over several lines.
pub(crate) fn place_within(
    node: Place,
    text: &str,
    range: std::ops::Range<usize>,
    sources: &[SourceFile],
) -> Place {
    find_within(node, text, range, sources).unwrap_or(Place {
        // What is left of its first line.
        length: node.length.max(1),
        ..node
    })
}

fn find_within(
    node: Place,
    text: &str,
    range: std::ops::Range<usize>,
    sources: &[SourceFile],
) -> Option<Place> {
    let meant = text.get(range.clone())?;
    let meant = meant.trim();
    let meant = meant.lines().next()?;
    if meant.is_empty() {
        return None;
    }
    let before = text.get(..range.start)?.matches(meant).count();
    let source = &sources.get(node.file)?.text;
    let start: usize = source
        .split_inclusive('\n')
        .take(node.line.checked_sub(1)?)
        .map(str::len)
        .sum();
    let mut column = node.column;
    let mut line = node.line;
    let rest = source.get(start..)?;
    let skip: usize = rest.chars().take(column - 1).map(char::len_utf8).sum();
    let written: String = rest.get(skip..)?.chars().take(node.length).collect();
    // What the parser calls the scalar may end where its indicator does; look a little further.
    let area = if written.contains(meant) {
        written.as_str()
    } else {
        rest.get(skip..)?
    };
    let (offset, _) = area.match_indices(meant).nth(before)?;
    for character in area.get(..offset)?.chars() {
        if character == '\n' {
            line += 1;
            column = 1;
        } else {
            column += 1;
        }
    }
    Some(Place {
        file: node.file,
        line,
        column,
        length: meant.chars().count(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::yaml::report::Report;

    fn read(text: &str) -> (Vec<SourceFile>, Node) {
        let sources = vec![SourceFile {
            path: "a.yml".into(),
            text: text.into(),
        }];
        let mut report = Report::new(&sources);
        let node = tree::read(&sources, 0, true, &mut report).unwrap();
        (sources, node)
    }

    #[test]
    fn scalars_mean_what_they_mean_to_ansible() {
        let (sources, tree) = read(
            "a: yes\nb: \"yes\"\nc: 0644\nd: 1_000\ne: 1.5\nf: ~\ng: 5.10\nh: \"1_000\"\ni: -3\nj: 0x1f\n\
             k: 1e3\nl: 0o17\nm: !!int \"12\"\nn: 2024-02-29 1:30:45\no: \"2024-02-29 1:30:45\"\n",
        );
        let value = plain(&tree, &sources);
        let json = serde_json::to_value(&value).unwrap();
        assert_eq!(
            json,
            serde_json::json!({"a": true, "b": "yes", "c": 420, "d": 1000, "e": 1.5, "f": null,
                "g": 5.1, "h": "1_000", "i": -3, "j": 31, "k": "1e3", "l": "0o17", "m": 12,
                "n": "2024-02-29T01:30:45", "o": "2024-02-29 1:30:45"})
        );
        let (sources, tree) = read("a: 123456789012345678901234567890\n");
        assert_eq!(
            plain(&tree, &sources).to_string(),
            "{'a': 123456789012345678901234567890}"
        );
    }

    fn place_of(text: &str, meant: &str) -> (usize, usize) {
        let (sources, tree) = read(text);
        let node = &tree.get("a").unwrap().node;
        let scalar = node.as_text().unwrap();
        let start = scalar.rfind(meant).unwrap();
        let place = place_within(node.place, scalar, start..start + meant.len(), &sources);
        (place.line, place.column)
    }

    #[test]
    fn an_expression_is_found_in_every_style_of_scalar() {
        assert_eq!(place_of("a: x{{ b }}\n", "b"), (1, 8));
        assert_eq!(place_of("a: \"b {{ b }}\"\n", "b"), (1, 10));
        assert_eq!(place_of("a: 'it''s {{ b }}'\n", "b"), (1, 14));
        assert_eq!(place_of("a: |\n  x\n  {{ bb }}\nc: 1\n", "bb"), (3, 6));
        assert_eq!(place_of("a: >-\n  x\n  {{ bb }}\n", "bb"), (3, 6));
        // Escaped: the scalar itself.
        assert_eq!(place_of("a: \"{{ \\\"q\\\" }}\"\n", "\"q\""), (1, 4));
    }

    #[test]
    fn a_value_comes_back_as_it_was() {
        let (sources, tree) = read("a: [1, {b: x}, true, null]\n");
        let value = plain(&tree, &sources);
        let back = node(&value, tree.place).unwrap();
        assert_eq!(
            serde_json::to_value(plain(&back, &sources)).unwrap(),
            serde_json::to_value(value).unwrap()
        );
    }
}
