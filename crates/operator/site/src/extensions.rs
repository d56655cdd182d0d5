//! Reads definitions without the blocks that exist only to hold YAML anchors.

use crate::hive::definition;
use crate::yaml::document::Document;
use crate::yaml::report::Report;
use crate::yaml::tree::{self, Entry, Node, Value};
use crate::{HIVE_PLUGIN, SERVICES_PLUGIN, SourceFile, service};

/// Reads a hive or service definition and drops its `x-` keys and top-level anchor blocks.
///
/// Names that the operator chooses may start with `x-` too: such a service is kept unless it
/// defines an anchor and has no image, and such a network, secret or config is always kept.
pub fn read_definition(
    sources: &[SourceFile],
    file: usize,
    report: &mut Report<'_>,
) -> Option<Node> {
    let Document {
        mut root,
        properties,
    } = Document::read(sources, file, false, tree::ansible_scalar, report)?;
    let known = match root.get("plugin").and_then(|entry| entry.node.as_text()) {
        Some(HIVE_PLUGIN) => definition::top_level_keys(),
        Some(SERVICES_PLUGIN) => service::TOP_LEVEL_KEYS,
        _ => return Some(root),
    };
    remove(&mut root, |entry| {
        is_extension(entry) || properties.is_anchor_block(entry, known)
            // Before these keys had a meaning, they could hold anchors like any other.
            || ["stacks", "volumes"].contains(&entry.key.as_str())
                && properties.is_anchor_block(entry, &[])
                && !entry.node.entries().iter().any(is_declaration)
    });
    for section in root.entries_mut() {
        match section.key.as_str() {
            "stages" => remove(&mut section.node, is_extension),
            "services" => remove(&mut section.node, |entry| {
                is_extension(entry)
                    && properties.is_anchor_block(entry, &[])
                    && entry.node.get("image").is_none()
            }),
            "networks" | "secrets" | "configs" | "stacks" | "volumes" => {}
            _ => continue,
        }
        for entry in section.node.entries_mut() {
            remove(&mut entry.node, is_extension);
        }
    }
    Some(root)
}

/// Whether it looks like a stack or a mirrored volume.
fn is_declaration(entry: &Entry) -> bool {
    let node = &entry.node;
    node.get("file").or(node.get("size")).is_some()
        || node.as_text().and_then(service::quantity::bytes).is_some()
}

fn is_extension(entry: &Entry) -> bool {
    entry.key.starts_with("x-")
}

fn remove(node: &mut Node, unwanted: impl Fn(&Entry) -> bool) {
    if let Value::Map(entries) = &mut node.value {
        entries.retain(|entry| !unwanted(entry));
    }
}
