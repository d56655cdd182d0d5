//! Finds the tests of a site.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, anyhow};
use hive_context::error::{Result, Usage};
use hive_context::output;

/// The directory of the tests in a site.
pub const DIRECTORY: &str = "tests";

/// The sorted file names of the executables that `names` selects, with or without extension; all if it is empty.
pub fn select(site: &Path, names: &[String]) -> Result<Vec<String>> {
    let mut tests = executables(&site.join(DIRECTORY))?;
    let matches = |test: &str, name: &str| {
        let name = name.trim_start_matches("./").trim_start_matches("tests/");
        test == name || Path::new(test).file_stem().is_some_and(|stem| stem == name)
    };
    if let Some(name) = names
        .iter()
        .find(|name| !tests.iter().any(|test| matches(test, name)))
    {
        return Err(Usage(format!(
            "{DIRECTORY}/ has no executable `{name}`; `hive test --list` shows the tests"
        ))
        .into());
    }
    tests.retain(|test| names.is_empty() || names.iter().any(|name| matches(test, name)));
    Ok(tests)
}

fn executables(directory: &Path) -> Result<Vec<String>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        other => other.with_context(|| format!("listing {}", directory.display()))?,
    };
    let mut tests = Vec::new();
    for entry in entries {
        let name = entry?.file_name().into_string();
        let name = name.map_err(|name| {
            anyhow!(
                "the name of {DIRECTORY}/{} is not UTF-8; rename it",
                name.display()
            )
        })?;
        let path = directory.join(&name);
        if name.starts_with('.') || name.ends_with('~') || path.is_dir() {
            continue;
        }
        let metadata =
            fs::metadata(&path).with_context(|| format!("reading {}", path.display()))?;
        if metadata.permissions().mode() & 0o111 != 0 {
            tests.push(name);
        } else if name.ends_with(".sh") || name.ends_with(".py") {
            output::warn(&format!(
                "{DIRECTORY}/{name} is not executable and does not run; use `chmod +x`, or move it to a subdirectory"
            ));
        }
    }
    tests.sort();
    Ok(tests)
}
