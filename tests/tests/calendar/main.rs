//! What a site meets after its first day, each on one VM.
//!
//! To continue `year` on the VM of a run that `HIVE_DEBUG_TESTS` has paused, run it again in that run's network
//! namespace (`nsenter -n -t PID_OF_QEMU`), with `HIVE_RESUME=STEP:SITE_DIRECTORY`.

#![allow(clippy::unwrap_used)]

mod docker;
mod stage;
mod year;

use std::cell::Cell;
use std::time::{Duration, Instant};

use hive_qemu::Patience;

const HOST: &str = "p-hive0";

#[track_caller]
fn contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

/// Polls until `check` succeeds. Its last error is the test's.
#[track_caller]
fn eventually<T>(what: &str, mut check: impl FnMut() -> Result<T, String>) -> T {
    let timeout = Patience::measured()
        .unwrap()
        .scale(Duration::from_secs(420));
    let start = Instant::now();
    loop {
        match check() {
            Ok(found) => {
                println!("{what}: after {} s", start.elapsed().as_secs());
                return found;
            }
            Err(error) if start.elapsed() > timeout => panic!("{what}: {error}"),
            Err(error) if std::env::var_os("HIVE_DEBUG_TESTS").is_some() => {
                println!("{what}: {error}")
            }
            Err(_) => {}
        }
        std::thread::sleep(Duration::from_secs(5));
    }
}

/// Numbers the steps of a test, and skips those before `first`.
struct Steps {
    first: u32,
    count: Cell<u32>,
}

impl Steps {
    fn run<T>(&self, step: impl FnOnce() -> T) {
        let number = self.count.replace(self.count.get() + 1);
        if number >= self.first {
            println!("step {number}");
            step();
        }
    }
}
