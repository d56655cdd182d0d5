//! Builds the static node binaries. Shared by `build.rs` and `cargo xtask`.
//!
//! They are part of every image, so their bytes must not depend on the build machine's paths or cargo configuration.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The node binaries.
pub const PROGRAMS: [&str; 3] = ["hive-init", "hived", "follow-swarm-service"];
/// Without an explicit target, build scripts and macros would be linked statically too.
pub const TARGET: &str = "x86_64-unknown-linux-gnu";
const PROFILE: &str = "node";

/// `CARGO_ENCODED_RUSTFLAGS` for a static binary without paths of this machine.
pub fn static_flags(workspace: &Path, target_dir: &Path) -> String {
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
pub fn configure(cargo: &mut Command, workspace: &Path, target_dir: &Path) -> PathBuf {
    cargo
        .current_dir(workspace)
        .args([
            "build",
            "--locked",
            "--profile",
            PROFILE,
            "--target",
            TARGET,
        ])
        .args(["--package", "hive-firstboot", "--package", "hive-appliance"])
        .args(PROGRAMS.iter().flat_map(|name| ["--bin", name]))
        .arg("--target-dir")
        .arg(target_dir)
        // A build directory shared with an outer cargo would deadlock on its lock.
        .env("CARGO_BUILD_BUILD_DIR", target_dir)
        .env(
            "CARGO_ENCODED_RUSTFLAGS",
            static_flags(workspace, target_dir),
        )
        .env("CARGO_INCREMENTAL", "0")
        .env_remove("RUSTFLAGS")
        .env_remove("RUSTC_WORKSPACE_WRAPPER");
    target_dir.join(TARGET).join(PROFILE)
}
