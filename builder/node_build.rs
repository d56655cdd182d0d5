//! Builds and embeds the static node binaries. Shared by build scripts and `cargo xtask`.
//!
//! They are part of every image, so their bytes must not depend on the build machine's paths or cargo configuration.

#![allow(dead_code, reason = "each user needs a part")]

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use crate::architecture::Architecture;

/// The node binaries.
pub const PROGRAMS: [&str; 4] = ["hive-init", "hived", "follow-swarm-service", "hive-proxy"];
/// The variable that lists the architectures whose node binaries are built, separated by commas.
pub const ARCHITECTURES: &str = "HIVE_ARCHITECTURES";
const PROFILE: &str = "node";

/// The variable that names a directory with prebuilt node binaries.
pub const fn prebuilt_variable(architecture: Architecture) -> &'static str {
    architecture.select("HIVE_NODE_PROGRAMS", "HIVE_NODE_PROGRAMS_ARM64")
}

/// Like [`prebuilt_variable`], but the CLI embeds them instead of the builder, so a change rebuilds only the CLI.
pub const fn cli_variable(architecture: Architecture) -> &'static str {
    architecture.select("HIVE_CLI_NODE_PROGRAMS", "HIVE_CLI_NODE_PROGRAMS_ARM64")
}

/// For build scripts: the directory that `variable` names. cargo then watches its binaries.
pub fn watched(variable: &str) -> Option<PathBuf> {
    println!("cargo::rerun-if-env-changed={variable}");
    let directory = PathBuf::from(env::var_os(variable)?);
    for name in PROGRAMS {
        println!("cargo::rerun-if-changed={}", directory.join(name).display());
    }
    Some(directory)
}

/// For build scripts: writes `node_programs.rs`, a table with the binaries in each architecture's directory.
pub fn embed(
    directory: impl Fn(Architecture) -> Result<Option<PathBuf>, String>,
) -> Result<(), String> {
    let mut rows = String::new();
    for architecture in Architecture::ALL {
        let Some(directory) = directory(architecture)? else {
            continue;
        };
        for name in PROGRAMS {
            let path = directory.join(name).display().to_string();
            let bytes = fs::read(&path)
                .map_err(|error| format!("reading the node binary {path}: {error}"))?;
            if Architecture::of_elf(&bytes) != Some(architecture) {
                return Err(format!(
                    "the node binary {path} is not a program for {architecture}"
                ));
            }
            // An absolute path needs no import, which an empty table would not use, and causes no warning beside one.
            let variant = format!("::hive_inventory::architecture::Architecture::{architecture:?}");
            rows += &format!("({variant}, {name:?}, include_bytes!({path:?})),\n");
        }
    }
    let path =
        Path::new(&env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?).join("node_programs.rs");
    fs::write(&path, format!("&[{rows}]"))
        .map_err(|error| format!("writing {}: {error}", path.display()))
}

/// The architectures in [`ARCHITECTURES`], or else only `default`.
pub fn requested(default: Architecture) -> Result<Vec<Architecture>, String> {
    let list = env::var(ARCHITECTURES).unwrap_or_else(|_| default.name().into());
    let parse = |name: &str| {
        Architecture::parse(name.trim()).ok_or_else(|| {
            format!(
                "{ARCHITECTURES}: unknown architecture `{name}`; use amd64, arm64 or amd64,arm64"
            )
        })
    };
    list.split(',').map(parse).collect()
}

/// A compiler with the standard library for `architecture`: the current one, or else Debian's.
pub fn compiler(architecture: Architecture) -> Result<String, String> {
    let target = architecture.rust_target();
    let has_library = |rustc: &String| {
        let output = Command::new(rustc)
            .args(["--print", "target-libdir", "--target", target])
            .output();
        output
            .is_ok_and(|output| Path::new(String::from_utf8_lossy(&output.stdout).trim()).is_dir())
    };
    let current = env::var("RUSTC").unwrap_or_else(|_| "rustc".into());
    [current, "/usr/bin/rustc".into()].into_iter().find(has_library).ok_or_else(|| {
        format!("Rust's standard library for {architecture} is missing; run `rustup target add {target}`, or see docs/guide/provision/arm64.md for Debian's")
    })
}

/// Makes `cargo` link statically for `architecture`. Without an explicit target, it would do that to build scripts and
/// macros too.
pub fn static_target(
    cargo: &mut Command,
    architecture: Architecture,
    workspace: &Path,
    target_dir: &Path,
) -> Result<(), String> {
    let target = architecture.rust_target();
    cargo.args(["--target", target]).env(
        "CARGO_ENCODED_RUSTFLAGS",
        static_flags(workspace, target_dir),
    );
    if architecture == Architecture::NATIVE {
        return Ok(());
    }
    let triplet = architecture.triplet();
    let linker = format!("{triplet}-gcc");
    Command::new(&linker).arg("--version").output().map_err(|error| {
        format!("cannot run {linker}: {error}; run `apt-get install gcc-{} libc6-dev-{architecture}-cross`", triplet.replace('_', "-"))
    })?;
    cargo
        .env("RUSTC", compiler(architecture)?)
        // Clippy belongs to the current compiler.
        .env_remove("RUSTC_WORKSPACE_WRAPPER")
        .arg(format!("--config=target.{target}.linker='{linker}'"));
    Ok(())
}

/// `CARGO_ENCODED_RUSTFLAGS` for a static binary without paths of this machine.
fn static_flags(workspace: &Path, target_dir: &Path) -> String {
    let cargo_home = env::var_os("CARGO_HOME").map_or_else(
        || env::home_dir().unwrap_or_default().join(".cargo"),
        PathBuf::from,
    );
    let mut prefixes = [
        (workspace, "/hive"),
        (&cargo_home, "/cargo"),
        (target_dir, "/target"),
    ];
    // The last matching prefix wins, and `cargo install --git` puts the workspace below the cargo home.
    prefixes.sort_by_key(|(path, _)| path.components().count());
    let mut flags = vec!["-C".to_owned(), "target-feature=+crt-static".to_owned()];
    flags.extend(
        prefixes.map(|(path, name)| format!("--remap-path-prefix={}={name}", path.display())),
    );
    flags.join("\x1f")
}

/// Configures `cargo` to build the binaries below `target_dir`. Returns the directory that will contain them.
pub fn configure(
    cargo: &mut Command,
    architecture: Architecture,
    workspace: &Path,
    target_dir: &Path,
) -> Result<PathBuf, String> {
    cargo
        .current_dir(workspace)
        .args(["build", "--locked", "--profile", PROFILE])
        .args(["--package", "hive-firstboot", "--package", "hive-appliance"])
        .args(["--package", "hive-proxy"])
        .args(PROGRAMS.iter().flat_map(|name| ["--bin", name]))
        .arg("--target-dir")
        .arg(target_dir)
        // A build directory shared with an outer cargo would deadlock on its lock.
        .env("CARGO_BUILD_BUILD_DIR", target_dir)
        .env("CARGO_INCREMENTAL", "0")
        .env_remove("RUSTFLAGS")
        .env_remove("RUSTC_WORKSPACE_WRAPPER");
    static_target(cargo, architecture, workspace, target_dir)?;
    Ok(target_dir.join(architecture.rust_target()).join(PROFILE))
}
