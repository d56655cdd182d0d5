//! Puts the programs of the node into the builder, and a hash of the builder's own sources: the
//! cache must never hand out what an older builder made.
//!
//! `HIVE_NODE_PROGRAMS` and `HIVE_NODE_PROGRAMS_ARM64` name directories with prebuilt node binaries. Without them a
//! release build, such as `cargo install`, compiles those in `HIVE_ARCHITECTURES`, and a debug build refuses to bake.

#[allow(dead_code, reason = "only some of the names are needed here")]
#[path = "../crates/shared/inventory/src/architecture.rs"]
mod architecture;
mod node_build;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use sha2::{Digest, Sha256};

use architecture::Architecture;
use node_build::PROGRAMS;

fn main() -> Result<(), String> {
    println!("cargo::rerun-if-env-changed={}", node_build::ARCHITECTURES);
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    let is_release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let own = Architecture::parse(&env::var("CARGO_CFG_TARGET_ARCH").unwrap_or_default());
    let requested = node_build::requested(own.unwrap_or_default())?;
    node_build::embed(|architecture| {
        let in_cli = node_build::cli_variable(architecture);
        if is_release {
            println!("cargo::rerun-if-env-changed={in_cli}");
        }
        let compiles =
            is_release && requested.contains(&architecture) && env::var_os(in_cli).is_none();
        match node_build::watched(node_build::prebuilt_variable(architecture)) {
            None if compiles => build_node_binaries(architecture, &out).map(Some),
            prebuilt => Ok(prebuilt),
        }
    })?;

    println!("cargo::rerun-if-changed=../images");
    let mut hash = Sha256::new();
    // All code that writes image bytes. The builder may use no crate of the workspace but the shared ones.
    for path in ["src", "../crates/shared", "../Cargo.lock"] {
        println!("cargo::rerun-if-changed={path}");
        sources(Path::new(path), &mut hash);
    }
    let hex = hex::encode(&hash.finalize()[..8]);
    println!("cargo::rustc-env=HIVE_BUILDER_SOURCES={hex}");
    Ok(())
}

/// Runs a nested cargo build and returns the directory with the binaries.
fn build_node_binaries(architecture: Architecture, out: &Path) -> Result<PathBuf, String> {
    let workspace = fs::canonicalize("..").expect("the builder is in a workspace");
    let mut cargo = Command::new(env::var_os("CARGO").expect("cargo sets CARGO"));
    // These describe this package and would mislead the build scripts of the nested build.
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_CFG_") || text.starts_with("CARGO_FEATURE_") {
            cargo.env_remove(name);
        }
    }
    let built = node_build::configure(&mut cargo, architecture, &workspace, &out.join("node"))?;
    let status = cargo.status().expect("cargo can be started");
    assert!(
        status.success(),
        "building the node binaries failed; HIVE_NODE_PROGRAMS can name prebuilt ones"
    );
    for name in PROGRAMS {
        // A Makefile rule: the binary, then its sources, with spaces escaped.
        let rule = fs::read_to_string(built.join(format!("{name}.d")))
            .expect("cargo writes dep-info files");
        for source in rule.replace("\\ ", "\0").split_whitespace().skip(1) {
            println!("cargo::rerun-if-changed={}", source.replace('\0', " "));
        }
    }
    Ok(built)
}

fn sources(path: &Path, hash: &mut Sha256) {
    if path.is_file() {
        hash.update(path.to_string_lossy().as_bytes());
        hash.update(fs::read(path).expect("sources can be read"));
        return;
    }
    let entries = fs::read_dir(path).expect("sources can be listed");
    let paths = entries.map(|entry| entry.expect("sources can be listed").path());
    let mut paths: Vec<PathBuf> = paths.collect();
    paths.sort();
    for path in paths {
        sources(&path, hash);
    }
}
