//! `cargo xtask bench volumes`: writing through a mirrored volume, beside the same disk without a mirror and beside
//! DRBD that was set up by hand on the same three hosts. Then random writes over 8 GiB on one host, and on two hosts
//! the cost of each kind of encryption.
//!
//! The measuring is in `tests/tests/services/volumes` and `tests/tests/encryption`; here is what it needs.

use crate::step::Result;
use crate::{debian, test};

/// Measures and prints. What counts are ratios, so the hosts may have the slow clocks that keep them a swarm.
pub fn run() -> Result {
    test::benchmark("volumes::bench::beside_plain_drbd")?;
    test::benchmark("volumes::one_host::random_writes::beside_tuned_drbd")?;
    debian::install(&[debian::FOR_ENCRYPTION])?;
    test::benchmark_of("tests encryption", "bench::beside_encryption_by_hand")
}
