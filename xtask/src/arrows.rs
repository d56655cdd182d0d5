//! Checks the dependency rules of `crates/README.md` against cargo's metadata.

use std::path::Path;

use serde_json::Value;

use crate::step::{Result, cargo, read};

/// A crate's place in the workspace, which decides what it may depend on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Group {
    Shared,
    /// Ships in the image.
    Host,
    /// `builder` and `qemu`, which know nothing of sites.
    Standalone,
    Operator,
    Cli,
    Tests,
    Testkit,
    Xtask,
}

impl Group {
    /// The group of the crate in this directory, relative to the workspace.
    fn of(directory: &Path) -> Option<Self> {
        let parts: Vec<&str> = directory.iter().filter_map(|part| part.to_str()).collect();
        Some(match parts[..] {
            ["crates", "shared", _] => Self::Shared,
            ["crates", "host", _] | ["appliance" | "firstboot"] => Self::Host,
            ["builder" | "qemu"] => Self::Standalone,
            ["crates", "operator", _] => Self::Operator,
            ["cli"] => Self::Cli,
            ["tests"] => Self::Tests,
            ["tests", "testkit"] => Self::Testkit,
            ["xtask"] => Self::Xtask,
            _ => return None,
        })
    }
}

struct Crate<'a> {
    name: &'a str,
    group: Group,
}

impl Crate<'_> {
    fn may_use(&self, other: &Self, is_dev: bool) -> bool {
        use Group::{Cli, Host, Operator, Shared, Standalone, Testkit, Tests, Xtask};
        match (self.group, other.group) {
            (_, Testkit) => is_dev || self.group == Tests,
            _ if other.name == "hive-appliance" => false,
            (Shared | Testkit | Xtask, _) | (_, Cli | Tests | Xtask) => false,
            (_, Shared) | (Operator | Cli, _) | (Host, Host) => true,
            // End-to-end tests use the `hive` binary as an operator would.
            (Tests, _) => other.name == "hive-qemu",
            (Host | Standalone, _) => false,
        }
    }
}

/// Checks every crate of the workspace.
pub fn check() -> Result {
    let text = read(&mut cargo(&[
        "metadata",
        "--format-version",
        "1",
        "--no-deps",
        "--locked",
    ]))?;
    let metadata: Value =
        serde_json::from_str(&text).map_err(|e| format!("reading cargo's metadata: {e}"))?;
    let wrong = violations(&metadata);
    if wrong.is_empty() {
        return Ok(());
    }
    Err(format!(
        "{}\nthe rules are in crates/README.md",
        wrong.join("\n")
    ))
}

fn violations(metadata: &Value) -> Vec<String> {
    fn list(value: &Value) -> &[Value] {
        value.as_array().map_or(&[], Vec::as_slice)
    }
    fn text(value: &Value) -> &str {
        value.as_str().unwrap_or_default()
    }
    let mut wrong = Vec::new();
    let mut crates = Vec::new();
    for package in list(&metadata["packages"]) {
        let name = text(&package["name"]);
        let manifest = Path::new(text(&package["manifest_path"]));
        let manifest = manifest.strip_prefix(text(&metadata["workspace_root"]));
        match manifest.ok().and_then(Path::parent).and_then(Group::of) {
            Some(group) => crates.push((Crate { name, group }, list(&package["dependencies"]))),
            None => wrong.push(format!("{name} is in no group")),
        }
    }
    for (from, dependencies) in &crates {
        for dependency in *dependencies {
            let name = text(&dependency["name"]);
            let to = crates.iter().find(|(to, _)| to.name == name);
            if to.is_some_and(|(to, _)| !from.may_use(to, dependency["kind"] == "dev")) {
                wrong.push(format!("{} may not use {name}", from.name));
            }
        }
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// The violations when the crate in one directory depends on the crate in another.
    fn violations_of(from: &str, to: &str, kind: Option<&str>) -> Vec<String> {
        let name = |directory: &str| format!("hive-{}", directory.rsplit('/').next().unwrap());
        violations(&json!({"workspace_root": "/w", "packages": [
            {
                "name": name(from),
                "manifest_path": format!("/w/{from}/Cargo.toml"),
                "dependencies": [{"name": name(to), "kind": kind}, {"name": "serde"}],
            },
            {"name": name(to), "manifest_path": format!("/w/{to}/Cargo.toml")},
        ]}))
    }

    #[test]
    fn dependencies_follow_the_groups() {
        for (from, to, is_allowed) in [
            ("appliance", "crates/host/volumes", true),
            ("appliance", "builder", false),
            ("crates/host/links", "crates/operator/site", false),
            ("crates/operator/site", "crates/host/links", true),
            ("crates/operator/site", "cli", false),
            ("crates/shared/fat", "crates/shared/gpt", false),
            ("builder", "crates/shared/gpt", true),
            ("builder", "crates/host/layers", false),
            ("qemu", "builder", false),
            ("cli", "appliance", false),
            ("cli", "tests/testkit", false),
            ("tests", "qemu", true),
            ("tests", "builder", false),
        ] {
            let found = violations_of(from, to, None);
            assert_eq!(found.is_empty(), is_allowed, "{from} -> {to}: {found:?}");
        }
        assert!(violations_of("cli", "tests/testkit", Some("dev")).is_empty());
    }

    #[test]
    fn a_crate_outside_the_groups_is_named() {
        let found = violations_of("new", "qemu", None);
        assert_eq!(found, ["hive-new is in no group"]);
    }
}
