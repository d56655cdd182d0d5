//! Polling for a condition.

use std::thread::sleep;
use std::time::{Duration, Instant};

/// Generous on purpose: it stops a test that hangs and does not measure speed.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Polls until `check` returns a value. Panics after three minutes.
pub fn wait<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    while start.elapsed() < TIMEOUT {
        if let Some(found) = check() {
            return found;
        }
        sleep(Duration::from_millis(100));
    }
    panic!("timed out waiting for {what}");
}
