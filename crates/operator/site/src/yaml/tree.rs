//! A YAML text as a tree in which every key and value knows where it stands.
//!
//! The tree keeps scalars as they were written, so that a version `5.10` or a name `on` can be read
//! as text although YAML takes them for a number and a boolean.

use super::document::Document;
use super::report::{Place, Report};
use crate::SourceFile;

/// A value and its place.
#[derive(Debug, Clone)]
pub struct Node {
    /// What it holds.
    pub value: Value,
    /// Where it stands.
    pub place: Place,
}

/// What a node holds. Scalars keep the text as written, without quotes.
#[derive(Debug, Clone)]
pub enum Value {
    /// Nothing.
    Null,
    /// A boolean in any of YAML's spellings.
    Bool {
        /// What it means.
        value: bool,
        /// How it stands there.
        written: String,
    },
    /// A number.
    Number {
        /// How it stands there.
        written: String,
    },
    /// A text.
    Text(String),
    /// A list.
    List(Vec<Node>),
    /// A mapping, in the order of the file.
    Map(Vec<Entry>),
}

/// A key of a mapping with its value.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The key.
    pub key: String,
    /// Where the key stands.
    pub place: Place,
    /// The value.
    pub node: Node,
}

/// The value under `key` of a mapping.
pub(crate) fn child<'a>(node: &'a mut Node, key: &str) -> Option<&'a mut Node> {
    let entry = node.entries_mut().iter_mut().find(|entry| entry.key == key);
    entry.map(|entry| &mut entry.node)
}

/// Replaces or removes the value under `key` of a mapping.
pub(crate) fn set(node: &mut Node, key: &str, value: Option<Value>) {
    let place = node.place;
    if let Value::Map(entries) = &mut node.value {
        entries.retain(|entry| entry.key != key);
        entries.extend(value.map(|value| Entry {
            key: key.into(),
            place,
            node: Node { value, place },
        }));
    }
}

impl Node {
    /// A word for what the node holds, for messages.
    pub fn kind(&self) -> String {
        match &self.value {
            Value::Null => "nothing".into(),
            Value::Bool { written, .. } => format!("the boolean `{written}`"),
            Value::Number { written } => format!("the number `{written}`"),
            Value::Text(text) => format!("the text `{}`", text.lines().next().unwrap_or_default()),
            Value::List(_) => "a list".into(),
            Value::Map(_) => "a mapping".into(),
        }
    }

    /// A scalar as it was written.
    pub fn as_text(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) => Some(text),
            Value::Bool { written, .. } | Value::Number { written } => Some(written),
            Value::Null | Value::List(_) | Value::Map(_) => None,
        }
    }

    /// The value under `key`, when this is a mapping that has it.
    pub fn get(&self, key: &str) -> Option<&Entry> {
        self.entries().iter().find(|entry| entry.key == key)
    }

    /// The entries of a mapping; none of anything else.
    pub fn entries(&self) -> &[Entry] {
        match &self.value {
            Value::Map(entries) => entries,
            _ => &[],
        }
    }

    /// Its entries, to be changed.
    pub fn entries_mut(&mut self) -> &mut [Entry] {
        match &mut self.value {
            Value::Map(entries) => entries,
            _ => &mut [],
        }
    }

    /// The entries of the mapping under `key`, which is added if it is absent. `None` if either is not a mapping.
    pub fn section(&mut self, key: &str) -> Option<&mut Vec<Entry>> {
        match &mut self.get_or_insert(key, Value::Map(Vec::new()))?.value {
            Value::Map(entries) => Some(entries),
            _ => None,
        }
    }

    /// The value under `key`, which becomes `default` if it is absent or null. `None` if this is not a mapping.
    pub fn get_or_insert(&mut self, key: &str, default: Value) -> Option<&mut Self> {
        if self.get(key).is_none_or(|entry| entry.node.is_null()) {
            set(self, key, Some(default));
        }
        child(self, key)
    }

    /// A tree whose nodes are all at `place`. Keys with the value null are omitted.
    pub fn from_json(json: &serde_json::Value, place: Place) -> Self {
        use serde_json::Value as Json;
        let value = match json {
            Json::Null => Value::Null,
            &Json::Bool(value) => Value::Bool {
                value,
                written: value.to_string(),
            },
            Json::Number(number) => Value::Number {
                written: number.to_string(),
            },
            Json::String(text) => Value::Text(text.clone()),
            Json::Array(items) => Value::List(
                items
                    .iter()
                    .map(|item| Self::from_json(item, place))
                    .collect(),
            ),
            Json::Object(entries) => {
                let entry = |(key, value): (&String, _)| Entry {
                    key: key.clone(),
                    place,
                    node: Self::from_json(value, place),
                };
                Value::Map(
                    entries
                        .iter()
                        .filter(|(_, value)| !value.is_null())
                        .map(entry)
                        .collect(),
                )
            }
        };
        Self { value, place }
    }

    /// Whether nothing is there.
    pub fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }
}

/// Reads one file. On an error the report has it, and `None` comes back.
///
/// With `tolerant`, a key given twice is a warning and the last one counts: that is how ansible
/// reads variables, and existing sites may live on it.
pub fn read(
    sources: &[SourceFile],
    file: usize,
    tolerant: bool,
    report: &mut Report<'_>,
) -> Option<Node> {
    Document::read(sources, file, tolerant, ansible_scalar, report).map(|document| document.root)
}

/// Resolves an unquoted scalar as Ansible does, except that base-60 numbers (`22:22`) stay strings.
pub(crate) fn ansible_scalar(written: String) -> Value {
    match hive_templates::resolve_yaml_scalar(&written).filter(|_| !written.contains(':')) {
        None => Value::Text(written),
        Some(value) if value.is_none() => Value::Null,
        Some(value) if value.is_number() => Value::Number { written },
        Some(value) => Value::Bool {
            value: value.is_true(),
            written,
        },
    }
}
