//! `cargo xtask bench vip`: how long a virtual IP is not answered for when its container is killed, its
//! host is drained, loses its power or is cut off, beside keepalived on the same three hosts.
//!
//! The measuring is a test of `tests/tests/services/vip`, which is a member of the hosts' network; here is what
//! it needs.

use crate::step::Result;
use crate::test;

/// Measures and prints.
pub fn run() -> Result {
    test::benchmark("vip::bench::keepalived_beside_ours")
}
