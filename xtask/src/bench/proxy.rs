//! `cargo xtask bench proxy`: requests per second through the HTTPS proxy, beside the same Caddy set up by hand.
//!
//! That is a test in `appliance/tests/cli_workflows`, which has hosts in namespaces. A second one, on a VM, sends the
//! proxy's connections through the host kernel's load balancer and connection tracking.

use crate::step::Result;
use crate::{debian, suites, test};

/// Measures and prints.
pub fn run() -> Result {
    debian::install(&[debian::FOR_PROXY_BENCHMARK])?;
    test::run_selections(suites::PROXY_BENCHMARK, "")
}
