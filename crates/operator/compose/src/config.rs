//! The files of a stack as one YAML document.

use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Node, Value};

use crate::load::{self, Mode};
use crate::merge::identity;
use crate::{Diagnostics, SourceFile, Surroundings};

/// Merges the files and expands anchors and, if `variables` is given, variables, `include`, `extends` and profiles.
///
/// The result deploys the same stack as the files do, so literal dollar signs stay doubled.
///
/// # Errors
/// A file is not a compose file, or a required variable is not set. [`crate::map`] checks the rest.
pub fn config(
    files: &[SourceFile],
    variables: Option<&dyn Surroundings>,
) -> Result<String, Diagnostics> {
    document(files, variables.map_or(Mode::Merge, Mode::Resolve))
}

/// Like [`config`] with `surroundings`, except that references to variables stay as written.
///
/// # Errors
/// A file cannot be read or is not a compose file.
pub fn config_without_interpolation(
    files: &[SourceFile],
    surroundings: &dyn Surroundings,
) -> Result<String, Diagnostics> {
    document(files, Mode::Verbatim(surroundings))
}

fn document(files: &[SourceFile], mode: Mode<'_>) -> Result<String, Diagnostics> {
    let mut report = Report::new(files);
    let whole = load::stack(files, mode, &mut report);
    report.finish_with_warnings()?;
    let mut out = String::new();
    for entry in whole.iter().flat_map(Node::entries) {
        let interpolated = matches!(mode, Mode::Resolve(_)) && entry.key != "name";
        out.push_str(&format!("{}:", quote(&entry.key)));
        write(&mut out, &entry.key, &entry.node, 1, interpolated);
    }
    Ok(out)
}

/// Writes the value that follows `key:` or a list item's hyphen.
fn write(out: &mut String, key: &str, node: &Node, depth: usize, interpolated: bool) {
    let indent = "  ".repeat(depth);
    let scalar = match &node.value {
        Value::Map(entries) if !entries.is_empty() => {
            out.push('\n');
            for entry in entries {
                out.push_str(&format!("{indent}{}:", quote(&entry.key)));
                write(out, &entry.key, &entry.node, depth + 1, interpolated);
            }
            return;
        }
        Value::List(items) if !items.is_empty() => {
            out.push('\n');
            for (index, item) in items.iter().enumerate() {
                if is_overridden(key, item, &items[index + 1..]) {
                    continue;
                }
                let mut text = String::new();
                write(&mut text, "", item, depth + 1, interpolated);
                out.push_str(&format!("{indent}- {}", text.trim_start()));
            }
            return;
        }
        Value::Map(_) => "{}".into(),
        Value::List(_) => "[]".into(),
        Value::Null => "null".into(),
        Value::Bool { written, .. } | Value::Number { written } => written.clone(),
        Value::Text(text) if interpolated => quote(&text.replace('$', "$$")),
        Value::Text(text) => quote(text),
    };
    out.push_str(&format!(" {scalar}\n"));
}

fn quote(text: &str) -> String {
    let keywords = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
    let plain = text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "_-./:=@".contains(c))
        && !text.ends_with(':')
        && !keywords.contains(&text.to_ascii_lowercase().as_str());
    if plain {
        text.to_owned()
    } else {
        serde_json::Value::from(text).to_string()
    }
}

/// Whether a later file replaces this item of the list under `key`.
pub(crate) fn is_overridden(key: &str, item: &Node, later: &[Node]) -> bool {
    let own = identity(key, item);
    own.is_some()
        && later
            .iter()
            .any(|other| other.place.file != item.place.file && identity(key, other) == own)
}
