//! `cargo xtask build`: the programs of the node as static binaries, then the command that carries them.

use std::fs;
use std::path::PathBuf;

use crate::node_build::{self, PROGRAMS};
use crate::step::{self, Result, cargo, root, target};

/// Where the builder finds them when it is compiled.
pub const NODE_PROGRAMS: &str = "HIVE_NODE_PROGRAMS";

/// Builds all; returns where the command lies.
pub fn hive() -> Result<PathBuf> {
    hive_with(&[])
}

/// Builds the CLI without the AWS SDK, which takes minutes to compile.
pub fn hive_without_aws() -> Result<PathBuf> {
    hive_with(&["--no-default-features"])
}

fn hive_with(options: &[&str]) -> Result<PathBuf> {
    let programs = node_programs()?;
    let mut build = cargo(&["build", "--locked", "--package", "hive", "--release"]);
    step::run(build.args(options).env(NODE_PROGRAMS, &programs))?;
    Ok(target().join("release/hive"))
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
