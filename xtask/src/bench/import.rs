//! `cargo xtask bench import`: `hive volumes import` beside rsync over ssh, in namespaces.

use crate::step::{self, Result, cargo};
use crate::{build, debian};

/// Measures and prints.
pub fn run() -> Result {
    debian::install(&[
        debian::TO_TEST,
        debian::FOR_ENGINES,
        debian::FOR_STORIES,
        debian::FOR_IMPORT_BENCHMARK,
    ])?;
    let hive = build::named_or(build::hive)?;
    // No data passes through the host binaries, so a debug build is enough.
    let mut test = cargo(&["test", "--locked", "-p", "hive-repository"]);
    test.args(["--test", "import_benchmark"]).env("HIVE", hive);
    step::run(test.args(["--", "--ignored", "--nocapture"]))
}
