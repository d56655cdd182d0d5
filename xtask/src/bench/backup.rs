//! `cargo xtask bench backup`: time and memory of a 2 GB backup, beside `docker exec … tar`.

use crate::debian;
use crate::step::{self, Result, cargo};

/// Measures and prints.
pub fn run() -> Result {
    debian::install(&[
        debian::TO_TEST,
        debian::FOR_ENGINES,
        debian::FOR_STORIES,
        debian::TO_MEASURE_MEMORY,
    ])?;
    let mut test = cargo(&[
        "test",
        // The profile of the binaries on hosts.
        "--profile=node",
        "-p",
        "hive-repository",
        "--test",
        "benchmark",
    ]);
    step::run(test.args(["--", "--ignored", "--nocapture"]))
}
