//! Records the commit for `hive --version`, and embeds the node binaries that `cargo xtask` has built.

#[allow(dead_code, reason = "only some of the names are needed here")]
#[path = "../crates/shared/inventory/src/architecture.rs"]
mod architecture;
#[path = "../builder/node_build.rs"]
mod node_build;

use std::path::Path;
use std::process::Command;

fn git(args: &[&str]) -> Option<String> {
    // An explicit directory, so that a source archive unpacked in another repository does not take its commit.
    let output = Command::new("git")
        .arg("--git-dir=../.git")
        .args(args)
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}

fn main() -> Result<(), String> {
    println!("cargo::rerun-if-env-changed=HIVE_COMMIT");
    let commit = std::env::var("HIVE_COMMIT").ok().or_else(|| {
        for name in ["HEAD", "logs/HEAD"] {
            let path = git(&["rev-parse", "--git-path", name])?;
            if Path::new(&path).exists() {
                println!("cargo::rerun-if-changed={path}");
            }
        }
        git(&["rev-parse", "--short=10", "HEAD"])
    });
    let commit = commit.as_deref().unwrap_or("unknown commit");
    println!("cargo::rustc-env=HIVE_COMMIT={commit}");
    node_build::embed(|architecture| {
        Ok(node_build::watched(node_build::cli_variable(architecture)))
    })
}
