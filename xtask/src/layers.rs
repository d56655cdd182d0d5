//! Checks that each layer of `operations` uses only earlier ones, and by their own paths.

use std::fs;
use std::path::Path;

use crate::step::{Result, root};

const SOURCES: &str = "crates/operator/operations/src";
/// Starts a block of re-exports.
const RELEASED: &str = "// Released paths";

struct Layers {
    order: Vec<String>,
    /// The paths that are only re-exports, without `crate::`.
    released: Vec<String>,
}

pub fn check() -> Result {
    let mut files = Vec::new();
    read(&root().join(SOURCES), &mut files)
        .map_err(|error| format!("reading {SOURCES}: {error}"))?;
    match &violations(&files)[..] {
        [] => Ok(()),
        found => Err(format!(
            "{}\nthe order is in {SOURCES}/lib.rs",
            found.join("\n")
        )),
    }
}

/// Collects each source file's path below [`SOURCES`], and its text.
fn read(path: &Path, files: &mut Vec<(String, String)>) -> std::io::Result<()> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| read(&entry?.path(), files));
    }
    if let Ok(name) = path.strip_prefix(root().join(SOURCES))
        && name.extension() == Some("rs".as_ref())
    {
        files.push((name.display().to_string(), fs::read_to_string(path)?));
    }
    Ok(())
}

fn violations(files: &[(String, String)]) -> Vec<String> {
    let layers = Layers::of(files);
    let mut found = Vec::new();
    for (file, text) in files {
        let blocks = text
            .split("\n\n")
            .filter(|block| !block.starts_with(RELEASED));
        let lines = blocks
            .flat_map(str::lines)
            .filter(|line| !line.trim().starts_with("//"));
        let code = Vec::from_iter(lines).join("\n");
        for path in code.split("crate::").skip(1).flat_map(paths) {
            if !layers.allow(file, &path) {
                found.push(format!("{file} may not use crate::{path}"));
            }
        }
    }
    found
}

impl Layers {
    fn of(files: &[(String, String)]) -> Self {
        let (mut order, mut released) = (Vec::new(), Vec::new());
        for (file, text) in files {
            if file == "lib.rs" {
                let rows = text
                    .lines()
                    .filter_map(|line| line.strip_prefix("//! | [`"));
                order.extend(rows.flat_map(paths));
            }
            let module = file
                .strip_suffix("mod.rs")
                .unwrap_or_default()
                .replace('/', "::");
            for block in text
                .split("\n\n")
                .filter(|block| block.starts_with(RELEASED))
            {
                for path in block
                    .replace(" as ", "::")
                    .split("pub use ")
                    .skip(1)
                    .flat_map(paths)
                {
                    released.extend(
                        path.rsplit("::")
                            .next()
                            .map(|name| format!("{module}{name}::")),
                    );
                }
            }
        }
        Self { order, released }
    }

    fn allow(&self, file: &str, path: &str) -> bool {
        let level = |name: &str| {
            let first = name.split(['/', '.', ':']).next();
            self.order
                .iter()
                .position(|layer| Some(layer.as_str()) == first)
        };
        let is_released = |released: &String| format!("{path}::").starts_with(released);
        level(path) <= level(file) && !self.released.iter().any(is_released)
    }
}

/// The path at the start of `text`, or each path of its group in braces.
fn paths(text: &str) -> Vec<String> {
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
    fn later_layers_and_released_paths_are_refused() {
        let files = [
            (
                "lib.rs",
                "//! | [`low`] |\n//! | [`high`] |\n\n// Released paths\npub use high::{a, b};",
            ),
            (
                "low/mod.rs",
                "mod x;\n\n// Released paths\npub use crate::high::a;",
            ),
            (
                "low/x.rs",
                "use crate::{error, b, low::{x, a::T},\n high};\n// crate::high",
            ),
            ("high/a.rs", "crate::low::x::f(crate::high::b::C)"),
        ];
        assert_eq!(
            violations(&files.map(|(file, text)| (file.into(), text.into()))),
            ["b", "low::a::T", "high"].map(|path| format!("low/x.rs may not use crate::{path}"))
        );
    }
}
