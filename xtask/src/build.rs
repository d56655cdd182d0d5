//! `cargo xtask build`: the programs of the node as static binaries, then the command that carries them.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::node_build::{self, PROGRAMS, TARGET};
use crate::step::{self, Result, cargo, root, target};

/// Where the builder finds them when it is compiled.
pub const NODE_PROGRAMS: &str = "HIVE_NODE_PROGRAMS";

/// Builds the optimized CLI and returns its path.
pub fn hive() -> Result<PathBuf> {
    step::run(&mut cli(&["--release"])?)?;
    Ok(target().join("release/hive"))
}

/// Builds the CLI with little optimization and without the AWS SDK, which takes minutes to compile.
pub fn quick_hive() -> Result<PathBuf> {
    step::run(&mut cli(&["--profile", "quick", "--no-default-features"])?)?;
    Ok(target().join("quick/hive"))
}

/// Builds the optimized CLI as a static binary.
pub fn static_hive() -> Result<PathBuf> {
    let flags = node_build::static_flags(&root(), &target());
    step::run(cli(&["--release", "--target", TARGET])?.env("CARGO_ENCODED_RUSTFLAGS", flags))?;
    Ok(target().join(TARGET).join("release/hive"))
}

/// The CLI that `HIVE` names, or else the result of `build`.
pub fn named_or(build: fn() -> Result<PathBuf>) -> Result<PathBuf> {
    std::env::var_os("HIVE")
        .and_then(|path| std::path::absolute(path).ok())
        .map_or_else(build, Ok)
}

fn cli(options: &[&str]) -> Result<Command> {
    let mut build = cargo(&["build", "--locked", "--package", "hive"]);
    build.args(options).env(NODE_PROGRAMS, node_programs()?);
    Ok(build)
}

/// Builds all and says where.
pub fn run() -> Result<PathBuf> {
    let hive = hive()?;
    println!("{}", hive.display());
    Ok(hive)
}

/// Builds the programs of the node; returns the folder where they lie.
pub fn node_programs() -> Result<PathBuf> {
    if let Some(prebuilt) = std::env::var_os(NODE_PROGRAMS) {
        return Ok(prebuilt.into());
    }
    let folder = target().join("node");
    let mut build = cargo(&[]);
    let built = node_build::configure(&mut build, &root(), &folder);
    step::run(&mut build)?;
    let programs = folder.join("programs");
    fs::create_dir_all(&programs).map_err(|e| format!("making {}: {e}", programs.display()))?;
    for name in PROGRAMS {
        let from = built.join(name);
        let to = programs.join(name);
        let bytes = fs::read(&from).map_err(|e| format!("reading {}: {e}", from.display()))?;
        // Left alone when equal: its time decides whether the command is built anew.
        if fs::read(&to).ok().as_ref() != Some(&bytes) {
            fs::write(&to, bytes).map_err(|e| format!("writing {}: {e}", to.display()))?;
        }
    }
    Ok(programs)
}
