//! Rewrites the relative paths of a file in another directory, so that they start from the stack's.

use std::path::{Component, Path, PathBuf};

use hive_site::yaml::tree::{Node, Value};

use super::child;

/// Removes `.`, and `..` where a name precedes it.
pub(crate) fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match (part, normal.components().next_back()) {
            (Component::CurDir, _) | (Component::ParentDir, Some(Component::RootDir)) => {}
            (Component::ParentDir, Some(Component::Normal(_))) => drop(normal.pop()),
            _ => normal.push(part),
        }
    }
    normal
}

/// `path` as written in a file in `directory`.
pub(super) fn join(directory: &Path, path: &str) -> PathBuf {
    match path.starts_with('~') {
        true => path.into(),
        false => normalize(&directory.join(path)),
    }
}

pub(super) fn rebase_file(root: &mut Node, directory: &Path) {
    for section in root.entries_mut() {
        for entry in section.node.entries_mut() {
            match section.key.as_str() {
                "services" => rebase_service(&mut entry.node, directory),
                "secrets" | "configs" => rebase(child(&mut entry.node, "file"), directory),
                _ => {}
            }
        }
    }
}

pub(super) fn rebase_service(service: &mut Node, directory: &Path) {
    for file in items(child(service, "env_file")) {
        match file.value {
            Value::Map(_) => rebase(child(file, "path"), directory),
            _ => rebase(Some(file), directory),
        }
    }
    match child(service, "build") {
        Some(build) if build.as_text().is_some() => rebase(Some(build), directory),
        Some(build) if !directory.as_os_str().is_empty() => rebase(
            build.get_or_insert("context", Value::Text(".".into())),
            directory,
        ),
        _ => {}
    }
    for volume in items(child(service, "volumes")) {
        if volume.get("type").and_then(|entry| entry.node.as_text()) == Some("bind") {
            rebase(child(volume, "source"), directory);
        } else if let Value::Text(text) = &mut volume.value
            && text.starts_with('.')
            && let Some((source, rest)) = text.split_once(':')
        {
            *text = format!("{}:{rest}", rebased(source, directory));
        }
    }
}

fn items(node: Option<&mut Node>) -> &mut [Node] {
    match node {
        Some(Node {
            value: Value::List(items),
            ..
        }) => items,
        Some(node) => std::slice::from_mut(node),
        None => &mut [],
    }
}

fn rebase(node: Option<&mut Node>, directory: &Path) {
    if let Some(Node {
        value: Value::Text(text),
        ..
    }) = node
    {
        *text = rebased(text, directory);
    }
}

fn rebased(path: &str, directory: &Path) -> String {
    // A path that starts with a variable may turn out to be absolute.
    if directory.as_os_str().is_empty()
        || path.is_empty()
        || path.starts_with(['/', '~', '$'])
        || path.contains("://")
    {
        return path.to_owned();
    }
    // Without the dot, a mount's source would be the name of a volume.
    Path::new(".")
        .join(join(directory, path))
        .display()
        .to_string()
}
