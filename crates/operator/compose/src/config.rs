//! The files of a stack as one YAML document.

use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Node, Value};

use crate::{Diagnostics, SourceFile, Surroundings, stack};

/// Merges the files and expands anchors and, if `variables` is given, variables.
///
/// The result deploys the same stack as the files do, so literal dollar signs stay doubled.
///
/// # Errors
/// A file is not a compose file, or a required variable is not set. [`crate::map`] checks the rest.
pub fn config(
    files: &[SourceFile],
    variables: Option<&dyn Surroundings>,
) -> Result<String, Diagnostics> {
    let mut report = Report::new(files);
    let whole = stack::load(files, variables, &mut report);
    report.finish()?;
    let mut out = String::new();
    for entry in whole.iter().flat_map(Node::entries) {
        let interpolated = variables.is_some() && entry.key != "name";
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
            for item in items.iter().filter(|item| !is_overridden(key, item, items)) {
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
fn is_overridden(key: &str, item: &Node, items: &[Node]) -> bool {
    let own = identity(key, item);
    own.is_some()
        && items
            .iter()
            .any(|other| other.place.file > item.place.file && identity(key, other) == own)
}

fn identity(key: &str, item: &Node) -> Option<String> {
    let field = |name| item.get(name).and_then(|entry| entry.node.as_text());
    Some(match (key, item.as_text()) {
        ("ports", Some(text)) => {
            let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
            format!("{}/{protocol}", ports.rsplit(':').nth(1)?)
        }
        ("ports", None) => format!(
            "{}/{}",
            field("published")?,
            field("protocol").unwrap_or("tcp")
        ),
        ("volumes" | "secrets" | "configs", Some(text)) => {
            text.split(':').take(2).last()?.to_owned()
        }
        ("volumes" | "secrets" | "configs", None) => {
            field("target").or(field("source"))?.to_owned()
        }
        ("tmpfs", Some(text)) => text.split(':').next()?.to_owned(),
        ("environment" | "labels" | "sysctls" | "networks", Some(text)) => {
            text.split('=').next()?.to_owned()
        }
        _ => return None,
    })
}
