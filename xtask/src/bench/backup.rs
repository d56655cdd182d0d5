//! `cargo xtask bench backup`: volumes beside plain restic, and `backup_scripts` beside `docker exec … tar`.

use crate::step::{self, Result, cargo};
use crate::{debian, engine};

/// Measures and prints.
pub fn run() -> Result {
    debian::install(&[
        debian::TO_TEST,
        debian::FOR_ENGINES,
        debian::FOR_STORIES,
        debian::FOR_REPOSITORY,
        debian::TO_MEASURE_MEMORY,
    ])?;
    engine::install()?;
    let path = std::env::var("PATH").unwrap_or_default();
    let mut test = cargo(&[
        "test",
        // The profile of the binaries on hosts.
        "--profile=node",
        "-p",
        "hive-repository",
        "--test",
        "benchmark",
    ]);
    test.env("PATH", format!("{}:{path}", engine::path()));
    step::run(test.args(["--", "--ignored", "--nocapture", "--test-threads=1"]))
}
