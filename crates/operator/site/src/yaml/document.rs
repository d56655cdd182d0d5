//! Builds a [`Node`] tree from parser events: scalars, tags, aliases and merge keys.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use granit_parser::{Event, Parser, ScalarStyle, Span, StrInput};

use super::report::{Place, Report};
use super::tree::{self, Entry, Node, Value};
use super::{spelling, syntax_error};
use crate::SourceFile;

const MAX_DEPTH: usize = 100;
/// Memory for one file's tree, with its aliases expanded.
const MAX_BYTES: usize = 128 << 20;

/// A YAML file's tree, with the tags and anchors that the tree does not record.
#[derive(Debug)]
pub struct Document {
    /// The top-level value.
    pub root: Node,
    /// Tags and anchors.
    pub properties: Properties,
}

/// The tags and anchors of a [`Document`].
#[derive(Debug, Default)]
pub struct Properties {
    /// Tags of mapping values, by the place of their key.
    tags: BTreeMap<Place, String>,
    /// Keys whose value has an anchor.
    anchored: BTreeSet<Place>,
    /// Keys whose value has an anchor at any depth.
    contain_anchor: BTreeSet<Place>,
    /// Strings that are tagged `!unsafe`, directly or through a collection.
    pub(crate) literals: BTreeSet<Place>,
}

impl Properties {
    /// The tag of an entry's value, such as `!reset`.
    pub fn tag(&self, entry: &Entry) -> Option<&str> {
        self.tags.get(&entry.place).map(String::as_str)
    }

    /// Whether an entry exists only to define anchors, and is not a misspelling of a `known` key.
    pub fn is_anchor_block(&self, entry: &Entry, known: &[&str]) -> bool {
        !known.contains(&entry.key.as_str())
            && (self.anchored.contains(&entry.place)
                || (self.contain_anchor.contains(&entry.place)
                    && spelling::nearest(&entry.key, known.iter().copied()).is_none()))
    }
}

impl Document {
    /// Reads a file like [`tree::read`]; `resolve` decides the type of each unquoted scalar.
    pub fn read(
        sources: &[SourceFile],
        file: usize,
        tolerant: bool,
        resolve: fn(String) -> Value,
        report: &mut Report<'_>,
    ) -> Option<Self> {
        let text = hive_templates::normalize_yaml(&sources[file].text);
        let options = granit_parser::options! { emit_comments: false };
        let mut reader = Reader {
            events: Parser::new_from_str_with_options(&text, options),
            text: &text,
            file,
            tolerant,
            resolve,
            report,
            anchors: HashMap::new(),
            properties: Properties::default(),
            bytes: 0,
        };
        let root = reader.stream()?;
        Some(Self {
            root,
            properties: reader.properties,
        })
    }
}

/// Every method returns `None` after reporting an error.
struct Reader<'t, 'r, 's> {
    events: Parser<'t, StrInput<'t>>,
    text: &'t str,
    file: usize,
    tolerant: bool,
    resolve: fn(String) -> Value,
    report: &'r mut Report<'s>,
    anchors: HashMap<usize, Tagged>,
    properties: Properties,
    bytes: usize,
}

#[derive(Clone)]
struct Tagged {
    node: Node,
    tag: Option<String>,
}

impl<'t> Reader<'t, '_, '_> {
    fn fail<T>(&mut self, place: Place, message: impl Into<String>, help: &str) -> Option<T> {
        self.report.error(place, message, help);
        None
    }

    fn next(&mut self) -> Option<(Event<'t>, Place)> {
        match self.events.next()? {
            Ok((mut event, span)) => {
                // The parser adds a line break to a block scalar that ends the file without one; libyaml does not.
                if let Event::Scalar(text, ScalarStyle::Literal | ScalarStyle::Folded, ..) =
                    &mut event
                    && span.end.byte_offset() == Some(self.text.len())
                    && !self.text.trim_end_matches(' ').ends_with(['\n', '\r'])
                    && text.ends_with('\n')
                {
                    text.to_mut().pop();
                }
                Some((event, self.place(span)))
            }
            Err(error) => {
                syntax_error::report(&error, self.file, self.text, self.report);
                None
            }
        }
    }

    fn place(&self, span: Span) -> Place {
        Place {
            file: self.file,
            line: span.start.line().max(1),
            column: span.start.col() + 1,
            length: span.len().max(1),
        }
    }

    /// The only document that is not empty.
    fn stream(&mut self) -> Option<Node> {
        let place = Place {
            file: self.file,
            line: 1,
            column: 1,
            length: 1,
        };
        let mut root = Node {
            value: Value::Null,
            place,
        };
        loop {
            let node = match self.next()? {
                (Event::StreamEnd, _) => return Some(root),
                (Event::StreamStart | Event::DocumentStart(..) | Event::DocumentEnd, _) => continue,
                event => self.node(event, 0)?.node,
            };
            if node.is_null() {
                continue;
            }
            if !root.is_null() {
                return self.fail(
                    node.place,
                    "a second YAML document begins here",
                    "remove the `---` line, or split the file",
                );
            }
            root = node;
        }
    }

    fn node(&mut self, (event, place): (Event<'t>, Place), depth: usize) -> Option<Tagged> {
        self.charge(0, depth, place)?;
        let (value, anchor, tag) = match event {
            Event::Alias(id) => {
                let Some(tagged) = self.anchors.get(&id).cloned() else {
                    return self.fail(
                        place,
                        "this alias refers to a value that contains it",
                        "move it outside the anchored value",
                    );
                };
                self.charge_copy(&tagged.node, depth, place)?;
                return Some(tagged);
            }
            Event::Scalar(text, style, anchor, tag) => {
                let name = tag.as_ref().map(ToString::to_string);
                (
                    self.scalar(text, style, name.as_deref(), place)?,
                    anchor,
                    tag,
                )
            }
            Event::SequenceStart(_, anchor, tag) => {
                let mut items = Vec::new();
                loop {
                    match self.next()? {
                        (Event::SequenceEnd, _) => break (Value::List(items), anchor, tag),
                        event => items.push(self.node(event, depth + 1)?.node),
                    }
                }
            }
            Event::MappingStart(_, anchor, tag) => {
                (Value::Map(self.mapping(depth + 1)?), anchor, tag)
            }
            _ => {
                return self.fail(
                    place,
                    "not valid YAML: expected a value",
                    "check the indentation here",
                );
            }
        };
        let tagged = Tagged {
            node: Node { value, place },
            tag: tag.map(|tag| tag.to_string()),
        };
        if tagged.tag.as_deref() == Some("!unsafe") {
            self.mark_literal(&tagged.node);
        }
        if anchor != 0 {
            self.charge_copy(&tagged.node, depth, place)?;
            self.anchors.insert(anchor, tagged.clone());
        }
        Some(tagged)
    }

    fn scalar(
        &mut self,
        text: Cow<'_, str>,
        style: ScalarStyle,
        tag: Option<&str>,
        place: Place,
    ) -> Option<Value> {
        let text = text.into_owned();
        let standard = tag.and_then(|tag| tag.strip_prefix("tag:yaml.org,2002:"));
        match standard {
            Some("null") => Some(Value::Null),
            Some("float") if text.parse::<f64>().is_ok() => Some(Value::Number { written: text }),
            Some(name @ ("int" | "float" | "bool")) => match (name, tree::ansible_scalar(text)) {
                ("bool", value @ Value::Bool { .. })
                | ("int" | "float", value @ Value::Number { .. }) => Some(value),
                _ => self.fail(
                    place,
                    format!("the value is not a valid `!!{name}`"),
                    "correct the value or remove the tag",
                ),
            },
            Some("binary") => match decode_binary(&text) {
                Some(text) => Some(Value::Text(text)),
                None => self.fail(
                    place,
                    "the `!!binary` value is not base64-encoded UTF-8",
                    "keep binary data in a file",
                ),
            },
            None if style == ScalarStyle::Plain && tag != Some("!unsafe") => {
                Some((self.resolve)(text))
            }
            _ => Some(Value::Text(text)),
        }
    }

    /// Merged entries come first, and a key keeps its first position and last value, as in PyYAML.
    fn mapping(&mut self, depth: usize) -> Option<Vec<Entry>> {
        let (mut merged, mut own, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
        loop {
            let key = match self.next()? {
                (Event::MappingEnd, _) => break,
                (Event::Scalar(text, ScalarStyle::Plain, ..), place) if text == "<<" => {
                    merged.extend(self.merge_sources(place, depth)?);
                    continue;
                }
                event => self.node(event, depth)?.node,
            };
            let entry = self.entry(&key, depth)?;
            if !seen.insert(entry.key.clone()) {
                let message = format!("the key `{}` is given twice", entry.key);
                if !self.tolerant {
                    return self.fail(entry.place, message, "keep one of them");
                }
                self.report.warn(
                    entry.place,
                    message,
                    "the last one is used; remove the others",
                );
            }
            own.push(entry);
        }
        if merged.is_empty() && seen.len() == own.len() {
            return Some(own);
        }
        let mut entries: Vec<Entry> = Vec::new();
        let mut positions = HashMap::new();
        for entry in merged.into_iter().chain(own) {
            let position = *positions.entry(entry.key.clone()).or_insert(entries.len());
            match entries.get_mut(position) {
                Some(earlier) => *earlier = entry,
                None => entries.push(entry),
            }
        }
        Some(entries)
    }

    fn entry(&mut self, key: &Node, depth: usize) -> Option<Entry> {
        let place = key.place;
        let Some(name) = key.as_text() else {
            return self.fail(
                place,
                format!("a key must be a word, this is {}", key.kind()),
                "if a template was meant, put it in quotes: \"{{ name }}\"",
            );
        };
        let event = self.next()?;
        if event.0.anchor_id().is_some() {
            self.properties.anchored.insert(place);
        }
        let anchors = self.anchors.len();
        let Tagged { node, tag } = self.node(event, depth)?;
        if self.anchors.len() > anchors {
            self.properties.contain_anchor.insert(place);
        }
        self.properties.tags.extend(tag.map(|tag| (place, tag)));
        Some(Entry {
            key: name.to_owned(),
            place,
            node,
        })
    }

    /// The entries that a `<<` key supplies, from lowest to highest precedence.
    fn merge_sources(&mut self, place: Place, depth: usize) -> Option<Vec<Entry>> {
        let event = self.next()?;
        let mut pending = vec![self.node(event, depth)?.node];
        let mut merged = Vec::new();
        while let Some(node) = pending.pop() {
            match node.value {
                Value::Map(entries) => merged.extend(entries),
                Value::List(items) => pending.extend(items),
                Value::Null => {}
                _ => {
                    return self.fail(
                        place,
                        format!("`<<` merges mappings, found {}", node.kind()),
                        "write `<<: *name` or `<<: [*first, *second]`",
                    );
                }
            }
        }
        Some(merged)
    }

    fn mark_literal(&mut self, node: &Node) {
        match &node.value {
            Value::List(items) => items.iter().for_each(|item| self.mark_literal(item)),
            Value::Map(entries) => entries
                .iter()
                .for_each(|entry| self.mark_literal(&entry.node)),
            _ => self.properties.literals.extend([node.place]),
        }
    }

    /// Accounts for one node with `text` bytes of text.
    fn charge(&mut self, text: usize, depth: usize, place: Place) -> Option<()> {
        self.bytes += size_of::<Entry>() + text;
        if depth > MAX_DEPTH {
            return self.fail(
                place,
                format!("the YAML is nested more than {MAX_DEPTH} levels deep"),
                "flatten the structure",
            );
        }
        if self.bytes > MAX_BYTES {
            return self.fail(
                place,
                format!("the YAML expands to more than {} MiB", MAX_BYTES >> 20),
                "use fewer nested aliases, or split the file",
            );
        }
        Some(())
    }

    fn charge_copy(&mut self, node: &Node, depth: usize, place: Place) -> Option<()> {
        self.charge(node.as_text().map_or(0, str::len), depth, place)?;
        match &node.value {
            Value::List(items) => items
                .iter()
                .try_for_each(|item| self.charge_copy(item, depth + 1, place)),
            _ => node.entries().iter().try_for_each(|entry| {
                self.bytes += entry.key.len();
                self.charge_copy(&entry.node, depth + 1, place)
            }),
        }
    }
}

fn decode_binary(text: &str) -> Option<String> {
    use base64::prelude::{BASE64_STANDARD, Engine};
    let encoded: String = text.split_whitespace().collect();
    String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok()
}
