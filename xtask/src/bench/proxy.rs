//! `cargo xtask bench proxy`: requests per second through the HTTPS proxy, beside the same Caddy set up by hand.
//!
//! The measurement is a test in `appliance/tests/cli_workflows`, which has hosts in namespaces.

use crate::step::Result;
use crate::{debian, suites, test};

/// Measures and prints.
pub fn run() -> Result {
    debian::install(&[debian::FOR_PROXY_BENCHMARK])?;
    test::run_selections(&[suites::PROXY_BENCHMARK], "")
}
