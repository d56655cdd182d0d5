//! Checks that no two directories of a crate import each other.
//!
//! It compares directories that have the same parent, by their paths that start with `crate` or `super`. Tests do not count.

use std::collections::BTreeSet;

use crate::layers::{code, paths, read};
use crate::step::{Result, root};

/// The cycles that are yet to be removed. Do not add any.
const KNOWN: &[&str] = &[
    "appliance/src: boot and swarm",
    "appliance/src: docker and membership",
    "appliance/src: docker and status",
    "appliance/src: eviction and virtual_ips",
    "appliance/src: eviction and volumes",
    "appliance/src: membership and peers",
    "appliance/src: membership and status",
    "appliance/src: membership and swarm",
    "appliance/src: membership and volumes",
    "appliance/src: status and virtual_ips",
    "crates/host/repository/src: agent and alerts",
    "crates/host/repository/src: agent and backup",
    "crates/host/repository/src: agent and logs",
    "crates/host/repository/src: agent and report",
    "crates/host/repository/src: backup and report",
    "crates/host/volumes/src: lease and record",
    "crates/operator/operations/src/workloads: checkpoints and deployment",
    "crates/operator/operations/src/workloads: deployment and desired",
    "crates/operator/operations/src/workloads: deployment and https",
    "crates/operator/operations/src/workloads: deployment and jobs",
    "crates/operator/operations/src/workloads: deployment and pins",
    "crates/operator/operations/src/workloads: deployment and stack",
    "crates/operator/operations/src/workloads: images and pins",
    "crates/operator/site/src: hive and service",
    "crates/operator/site/src: hive and variables",
    "crates/operator/site/src: service and stacks",
    "crates/operator/site/src: service and variables",
    "crates/operator/site/src: stacks and variables",
];

pub fn check() -> Result {
    let mut files = Vec::new();
    for directory in [
        "appliance",
        "builder",
        "cli",
        "crates",
        "firstboot",
        "qemu",
        "tests",
        "xtask",
    ] {
        read(&root(), &root().join(directory), &mut files)
            .map_err(|error| format!("reading {directory}: {error}"))?;
    }
    match &violations(&cycles(&files), KNOWN)[..] {
        [] => Ok(()),
        found => Err(found.join("\n")),
    }
}

fn violations(cycles: &BTreeSet<String>, known: &[&str]) -> Vec<String> {
    let known = BTreeSet::from_iter(known.iter().map(|cycle| cycle.to_string()));
    let new = cycles.difference(&known);
    let gone = known.difference(cycles);
    new.map(|cycle| format!("{cycle} import each other; move what both need into one of them"))
        .chain(gone.map(|cycle| {
            format!("{cycle} no longer import each other; remove them from xtask/src/cycles.rs")
        }))
        .collect()
}

/// Each cycle as `PARENT: ONE and OTHER`.
fn cycles(files: &[(String, String)]) -> BTreeSet<String> {
    let (mut directories, mut imports) = (BTreeSet::new(), BTreeSet::new());
    for (file, text) in files {
        let Some((package, inner)) = file.split_once("/src/") else {
            continue;
        };
        if inner.ends_with("tests.rs") || inner.contains("tests/") {
            continue;
        }
        directories.extend(file.rmatch_indices('/').map(|(end, _)| &file[..end]));
        let mut module = Vec::from_iter(inner.trim_end_matches(".rs").split('/'));
        module.pop_if(|last| ["mod", "lib", "main"].contains(last));
        for target in targets(&module, text) {
            if let Some(at) = module
                .iter()
                .zip(&target)
                .position(|(own, other)| own != other)
            {
                let parent = [&[package, "src"], &module[..at]].concat().join("/");
                imports.insert((parent, module[at].to_owned(), target[at].clone()));
            }
        }
    }
    let is_cycle = |(parent, one, other): &&(String, String, String)| {
        let is_directory = |name| directories.contains(format!("{parent}/{name}").as_str());
        let reverse = (parent.clone(), other.clone(), one.clone());
        one < other && is_directory(one) && is_directory(other) && imports.contains(&reverse)
    };
    (imports.iter().filter(is_cycle))
        .map(|(parent, one, other)| format!("{parent}: {one} and {other}"))
        .collect()
}

/// What a module names, as paths from the root of its crate.
fn targets(module: &[&str], text: &str) -> Vec<Vec<String>> {
    let code = code(
        text.split("#[cfg(test)]\nmod tests {")
            .next()
            .unwrap_or(text),
    );
    let starts = code
        .match_indices("crate::")
        .chain(code.match_indices("super::"));
    let starts = starts.filter(|(at, _)| {
        !code[..*at].ends_with(|c: char| c.is_alphanumeric() || "_:".contains(c))
    });
    let resolve = |path: String| {
        let mut target = Vec::from_iter(module.iter().map(|name| name.to_string()));
        for segment in path.split("::") {
            match segment {
                "crate" => target.clear(),
                "super" => drop(target.pop()),
                name => target.push(name.into()),
            }
        }
        target
    };
    starts
        .flat_map(|(at, _)| paths(&code[at..]))
        .map(resolve)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_cycles_and_obsolete_exceptions_are_refused() {
        let files = [
            ("x/src/a/mod.rs", "use crate::{b::T, c, file};"),
            ("x/src/b/one.rs", "use super::super::a;"),
            (
                "x/src/c/mod.rs",
                "// crate::a\n#[cfg(test)]\nmod tests { use crate::a; }",
            ),
            ("x/src/c/d/mod.rs", "use super::e::T;"),
            ("x/src/c/e/mod.rs", "fn f() { crate::c::d::g() }"),
            ("x/src/file.rs", "use crate::a;"),
        ];
        let found = cycles(&files.map(|(file, text)| (file.into(), text.into())));
        let known = ["x/src/c: d and e", "x/src: a and b"];
        assert_eq!(Vec::from_iter(&found), known);
        assert!(violations(&found, &known).is_empty());
        assert_eq!(violations(&found, &[known[0], "x/src: a and c"]).len(), 2);
    }

    #[test]
    fn the_workspace_has_only_the_known_cycles() {
        check().unwrap();
    }
}
