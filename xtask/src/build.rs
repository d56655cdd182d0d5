//! `cargo xtask build`: the programs of the node as static binaries, then the command that carries them.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::architecture::Architecture;
use crate::debian;
use crate::node_build::{self, PROGRAMS, prebuilt_variable};
use crate::step::{self, Result, cargo, root, target};

/// The variables that make the CLI embed node binaries.
pub type NodeBinaries = Vec<(&'static str, PathBuf)>;

/// Builds the optimized CLI and returns its path.
pub fn hive() -> Result<PathBuf> {
    hive_for(&node_build::requested(Architecture::NATIVE)?)
}

/// [`hive`] with the node binaries of these architectures.
pub fn hive_for(architectures: &[Architecture]) -> Result<PathBuf> {
    step::run(cli(&["--release"]).envs(node_binaries(architectures)?))?;
    Ok(target().join("release/hive"))
}

/// Builds the CLI with little optimization and without the AWS SDK, which takes minutes to compile.
pub fn quick_hive() -> Result<PathBuf> {
    step::run(cli(&["--profile", "quick", "--no-default-features"]).envs(node_programs()?))?;
    Ok(target().join("quick/hive"))
}

/// Builds the CLI as a static binary. With the profile `quick` it lacks the AWS SDK.
pub fn static_hive(architecture: Architecture, profile: &str) -> Result<PathBuf> {
    let mut build = cli(&["--profile", profile]);
    build.args((profile == "quick").then_some("--no-default-features"));
    build.envs(node_binaries(&node_build::requested(architecture)?)?);
    debian::cross_toolchain(architecture)?;
    node_build::static_target(&mut build, architecture, &root(), &target())?;
    step::run(&mut build)?;
    Ok(target()
        .join(architecture.rust_target())
        .join(profile)
        .join("hive"))
}

/// The CLI that `HIVE` names, or else the result of `build`.
pub fn named_or(build: impl FnOnce() -> Result<PathBuf>) -> Result<PathBuf> {
    std::env::var_os("HIVE")
        .and_then(|path| std::path::absolute(path).ok())
        .map_or_else(build, Ok)
}

fn cli(options: &[&str]) -> Command {
    let mut build = cargo(&["build", "--locked", "--package", "hive"]);
    build.args(options);
    build
}

/// Builds all and says where.
pub fn run() -> Result<PathBuf> {
    let hive = hive()?;
    println!("{}", hive.display());
    Ok(hive)
}

/// Builds the node binaries for `HIVE_ARCHITECTURES`, or else for this machine's architecture.
pub fn node_programs() -> Result<NodeBinaries> {
    node_binaries(&node_build::requested(Architecture::NATIVE)?)
}

/// Builds the node binaries for these architectures.
pub fn node_binaries(architectures: &[Architecture]) -> Result<NodeBinaries> {
    architectures
        .iter()
        .map(|it| Ok((node_build::cli_variable(*it), directory(*it)?)))
        .collect()
}

fn directory(architecture: Architecture) -> Result<PathBuf> {
    if let Some(prebuilt) = std::env::var_os(prebuilt_variable(architecture)) {
        return Ok(prebuilt.into());
    }
    debian::cross_toolchain(architecture)?;
    let folder = target().join("node");
    let mut build = cargo(&[]);
    let built = node_build::configure(&mut build, architecture, &root(), &folder)?;
    step::run(&mut build)?;
    let programs = folder.join(architecture.select("programs", "programs-arm64"));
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
