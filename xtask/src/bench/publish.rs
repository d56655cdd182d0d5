//! `cargo xtask bench publish`: time and memory of `hive publish` against the cloud emulators,
//! beside a sequential upload (`--jobs 1`). The measurements are in `tests/tests/publish.rs`.

use crate::step::{self, Result, cargo};
use crate::{build, debian};

/// Measures and prints.
pub fn run() -> Result {
    debian::install(&[debian::TO_RUN, debian::FOR_PUBLISH])?;
    let hive = build::named_or(build::hive)?;
    let mut test = cargo(&["test", "--locked", "-p", "hive-tests", "--test", "publish"]);
    step::run(
        test.args(["--", "--ignored", "--nocapture"])
            .env("HIVE", hive),
    )
}
