//! The CLIs of earlier releases.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Runs a program, which has to succeed.
pub fn run(program: impl AsRef<Path>, directory: &Path, arguments: &[&str]) {
    let mut command = Command::new(program.as_ref());
    println!("== {} {}", program.as_ref().display(), arguments.join(" "));
    command
        .args(arguments)
        .current_dir(directory)
        .env_remove("CARGO_TARGET_DIR");
    assert!(command.status().unwrap().success(), "{command:?}");
}

/// The commit of release 0.4.0, which created local and anonymous volumes that stages still have.
pub const RELEASE_0_4: &str = "7dc2adb2";

/// The CLI of release 0.5.0, or the one that `HIVE_RELEASED` names.
pub fn released_cli() -> PathBuf {
    match std::env::var_os("HIVE_RELEASED") {
        Some(path) => fs::canonicalize(path).unwrap(),
        None => cli_of("7ce57408"),
    }
}

/// The CLI of a commit, built from git in the target directory.
pub fn cli_of(release: &str) -> PathBuf {
    // A test's program is in TARGET/PROFILE/deps.
    let program = std::env::current_exe().unwrap();
    let source = program
        .ancestors()
        .nth(3)
        .unwrap()
        .join("tmp")
        .join(release);
    let cli = source.join("target/release/hive");
    if !cli.exists() {
        fs::create_dir_all(&source).unwrap();
        let workspace = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
        let archive = source.join("source.tar");
        run(
            "git",
            workspace,
            &["archive", "-o", archive.to_str().unwrap(), release],
        );
        run("tar", &source, &["-xf", "source.tar"]);
        // Three-VM suites preload libfaketime, with which rustc deadlocks.
        let build = "--unset=LD_PRELOAD cargo run --locked --package xtask -- build";
        run("env", &source, &Vec::from_iter(build.split(' ')));
    }
    cli
}
