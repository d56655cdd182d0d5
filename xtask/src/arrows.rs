//! Which crate may use which: the arrows of docs/architecture.md, checked against cargo's own view.

use serde_json::Value;

use crate::step::{Result, cargo, read};

/// Any crate may use this one as a dev-dependency.
const TESTKIT: &str = "hive-testkit";

/// What is not written here is not used.
const ARROWS: &[(&str, &[&str])] = &[
    ("hive-inventory", &[]),
    ("hive-templates", &[]),
    (
        "hive-site",
        &[
            "hive-inventory",
            "hive-links",
            "hive-templates",
            "hive-volumes",
        ],
    ),
    ("hive-deploy", &["hive-site"]),
    ("hive-compose", &["hive-deploy", "hive-site"]),
    ("hive-ui", &[]),
    ("hive-membership", &["hive-inventory"]),
    ("hive-disks", &["hive-gpt", "hive-inventory", "hive-system"]),
    ("hive-links", &["hive-inventory", "hive-system"]),
    // Its tests let DRBD's own programs read what it renders.
    ("hive-volumes", &["hive-system"]),
    ("hive-records", &["hive-volumes"]),
    ("hive-registry", &["hive-builder", "hive-system"]),
    (
        "hive-repository",
        &["hive-inventory", "hive-system", "hive-volumes"],
    ),
    ("hive-system", &[]),
    ("hive-layers", &[]),
    (
        "hive-roles",
        &[
            "hive-context",
            "hive-deploy",
            "hive-layers",
            "hive-site",
            "hive-ssh",
            "hive-system",
        ],
    ),
    (
        "hive-runner",
        &[
            "hive-context",
            "hive-qemu",
            "hive-records",
            "hive-site",
            "hive-ssh",
            "hive-volumes",
        ],
    ),
    (
        "hive-upgrade",
        &[
            "hive-fat",
            "hive-firstboot",
            "hive-inventory",
            "hive-system",
        ],
    ),
    ("hive-fat", &[]),
    ("hive-gpt", &[]),
    ("hive-qemu", &["hive-system"]),
    ("hive-context", &["hive-site"]),
    (
        "hive-ssh",
        &[
            "hive-context",
            "hive-deploy",
            "hive-inventory",
            "hive-site",
            "hive-system",
        ],
    ),
    (
        "hive-seeds",
        &[
            "hive-gpt",
            "hive-builder",
            "hive-context",
            "hive-inventory",
            "hive-qemu",
            "hive-site",
            "hive-ssh",
            "hive-system",
        ],
    ),
    (
        "hive-providers",
        &[
            "hive-system",
            "hive-builder",
            "hive-context",
            "hive-inventory",
            "hive-qemu",
            "hive-seeds",
            "hive-site",
            "hive-ssh",
        ],
    ),
    (
        "hive-firstboot",
        &[
            "hive-gpt",
            "hive-inventory",
            "hive-layers",
            "hive-system",
            "hive-fat",
        ],
    ),
    (
        "hive-appliance",
        &[
            "hive-upgrade",
            "hive-layers",
            "hive-inventory",
            "hive-membership",
            "hive-disks",
            "hive-links",
            "hive-records",
            "hive-repository",
            "hive-volumes",
            "hive-system",
            "hive-fat",
        ],
    ),
    (
        "hive-builder",
        &[
            "hive-gpt",
            "hive-inventory",
            "hive-layers",
            "hive-system",
            "hive-fat",
        ],
    ),
    (
        "hive",
        &[
            "hive-upgrade",
            "hive-layers",
            "hive-roles",
            "hive-runner",
            "hive-inventory",
            "hive-templates",
            "hive-site",
            "hive-context",
            "hive-ssh",
            "hive-seeds",
            "hive-providers",
            "hive-compose",
            "hive-deploy",
            "hive-ui",
            "hive-registry",
            "hive-records",
            "hive-repository",
            "hive-volumes",
            "hive-system",
            "hive-builder",
            "hive-qemu",
        ],
    ),
    // They use the command as a person would; the FAT reader looks at what it wrote.
    (
        "hive-tests",
        &[
            "hive-gpt",
            "hive-inventory",
            "hive-system",
            "hive-qemu",
            "hive-fat",
            TESTKIT,
        ],
    ),
    (TESTKIT, &[]),
    ("xtask", &[]),
];

/// Checks them all.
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
        "{}\nthe arrows are in docs/architecture.md and xtask/src/arrows.rs",
        wrong.join("\n")
    ))
}

fn violations(metadata: &Value) -> Vec<String> {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let name = |value: &Value| value["name"].as_str().unwrap_or_default().to_owned();
    let packages = list(&metadata["packages"]);
    let ours: Vec<String> = packages.iter().map(name).collect();
    let mut wrong = Vec::new();
    for package in &packages {
        let from = name(package);
        let Some((_, allowed)) = ARROWS.iter().find(|(crate_, _)| *crate_ == from) else {
            wrong.push(format!("{from} is in no arrow"));
            continue;
        };
        for dependency in list(&package["dependencies"]) {
            let to = name(&dependency);
            if to == TESTKIT && dependency["kind"] == "dev" {
                continue;
            }
            if ours.contains(&to) && !allowed.contains(&to.as_str()) {
                wrong.push(format!("{from} may not use {to}"));
            }
        }
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_is_not_allowed_is_named() {
        let metadata = json!({"packages": [
            {"name": "hive-qemu", "dependencies": [{"name": "hive-system"}, {"name": "serde"}]},
            {"name": "hive-system", "dependencies": [{"name": "hive-qemu"}]},
            {"name": "stranger", "dependencies": []},
        ]});
        assert_eq!(
            violations(&metadata),
            [
                "hive-system may not use hive-qemu",
                "stranger is in no arrow"
            ]
        );
    }
}
