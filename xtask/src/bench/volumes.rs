//! `cargo xtask bench volumes`: writing through a mirrored volume, beside the same disk without a mirror and beside
//! DRBD that was set up by hand on the same three hosts.
//!
//! The measuring is a test of `tests/tests/services/volumes`; here is what it needs.

use crate::step::Result;
use crate::test;

/// Measures and prints. What counts are ratios, so the hosts may have the slow clocks that keep them a swarm.
pub fn run() -> Result {
    test::benchmark("volumes::bench::beside_plain_drbd")
}
