//! Checks that each layer of `operations` uses only earlier ones.

use std::fs;
use std::path::Path;

use crate::step::{Result, root};

const SOURCES: &str = "crates/operator/operations/src";

pub fn check() -> Result {
    let (sources, mut files) = (root().join(SOURCES), Vec::new());
    read(&sources, &sources, &mut files).map_err(|error| format!("reading {SOURCES}: {error}"))?;
    match &violations(&files)[..] {
        [] => Ok(()),
        found => Err(format!(
            "{}\nthe order is in {SOURCES}/lib.rs",
            found.join("\n")
        )),
    }
}

/// Collects each source file's path below `base`, and its text.
pub fn read(base: &Path, path: &Path, files: &mut Vec<(String, String)>) -> std::io::Result<()> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| read(base, &entry?.path(), files));
    }
    if let Ok(name) = path.strip_prefix(base)
        && name.extension() == Some("rs".as_ref())
    {
        files.push((name.display().to_string(), fs::read_to_string(path)?));
    }
    Ok(())
}

fn violations(files: &[(String, String)]) -> Vec<String> {
    let table = files.iter().filter(|(file, _)| file == "lib.rs");
    let rows = table.flat_map(|(_, text)| text.lines());
    let rows = rows.filter_map(|line| line.strip_prefix("//! | [`"));
    let order = Vec::from_iter(rows.flat_map(paths));
    let level = |name: &str| {
        let first = name.split(['/', '.', ':']).next();
        order.iter().position(|layer| Some(layer.as_str()) == first)
    };
    let mut found = Vec::new();
    for (file, text) in files {
        for path in code(text).split("crate::").skip(1).flat_map(paths) {
            if level(&path) > level(file) {
                found.push(format!("{file} may not use crate::{path}"));
            }
        }
    }
    found
}

/// A source file without its comment lines.
pub fn code(text: &str) -> String {
    Vec::from_iter(text.lines().filter(|line| !line.trim().starts_with("//"))).join("\n")
}

/// The path at the start of `text`, or each path of its group in braces.
pub fn paths(text: &str) -> Vec<String> {
    let end = text.find(|c: char| !c.is_alphanumeric() && !"_:".contains(c));
    let (prefix, rest) = text.split_at(end.unwrap_or(text.len()));
    if !rest.starts_with('{') {
        return Vec::from_iter((!prefix.is_empty()).then(|| prefix.to_owned()));
    }
    let (mut depth, mut found) = (0, Vec::new());
    for (index, mark) in rest.match_indices(['{', ',', '}']) {
        depth += i32::from(mark == "{") - i32::from(mark == "}");
        match depth {
            0 => break,
            1 if mark != "}" => found.extend(paths(rest[index + 1..].trim_start())),
            _ => {}
        }
    }
    found.iter().map(|path| format!("{prefix}{path}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_layers_are_refused() {
        let files = [
            ("lib.rs", "//! | [`low`] |\n//! | [`high`] |"),
            (
                "low/x.rs",
                "use crate::{error, low::{x, a::T},\n high};\n// crate::high",
            ),
            ("high/a.rs", "crate::low::x::f(crate::high::b::C)"),
        ];
        assert_eq!(
            violations(&files.map(|(file, text)| (file.into(), text.into()))),
            ["low/x.rs may not use crate::high"]
        );
    }
}
