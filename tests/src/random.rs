//! Random moments, told so that a failure can be repeated.

use std::time::SystemTime;

/// A generator; `HIVE_SEED` starts it where an earlier one started.
#[derive(Debug)]
pub struct Random(fastrand::Rng);

impl Random {
    /// Prints where it starts.
    pub fn told() -> Self {
        let given = std::env::var("HIVE_SEED").ok().and_then(|n| n.parse().ok());
        let seed = given.unwrap_or_else(|| {
            let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
            now.unwrap().as_millis() as u64
        });
        println!("HIVE_SEED={seed}");
        Self(fastrand::Rng::with_seed(seed))
    }

    /// A number below `bound`.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0.u64(..bound)
    }

    /// Puts a list into a random order.
    pub fn shuffle<T>(&mut self, list: &mut [T]) {
        self.0.shuffle(list);
    }
}
