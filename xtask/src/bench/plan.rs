//! How planning time grows with the number of services.

use crate::step::{self, Result, cargo};

/// Runs the benchmark. It is an example of `hive-deploy`, so it needs no swarm.
pub fn run() -> Result {
    step::run(&mut cargo(&[
        "run",
        "--release",
        "-p",
        "hive-deploy",
        "--example",
        "plan_bench",
    ]))
}
