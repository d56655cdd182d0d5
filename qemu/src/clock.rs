//! A slower clock for emulated machines that share too few CPUs.
//!
//! Timeouts in a guest expire while it waits for a CPU. With libfaketime preloaded, QEMU's clocks and so the guest's
//! run slower, which makes the guest faster relative to its own timeouts.

use std::path::Path;
use std::time::{Duration, SystemTime};

use hive_system::Program;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::record::{read_json, write_json};

/// Where Debian, Fedora and Arch install libfaketime.
const LIBRARIES: [&str; 4] = [
    "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1",
    "/usr/lib/aarch64-linux-gnu/faketime/libfaketime.so.1",
    "/usr/lib64/faketime/libfaketime.so.1",
    "/usr/lib/faketime/libfaketime.so.1",
];

/// A clock that showed the real time at its origin. Machines that share one agree on the time, whenever they start.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct ScaledClock {
    speed: f64,
    origin: SystemTime,
}

impl ScaledClock {
    /// A clock that starts now and advances `speed` seconds per second.
    pub fn start(speed: f64) -> Result<Self> {
        Self::library()?;
        let origin = SystemTime::now();
        Ok(Self { speed, origin })
    }

    /// The path of libfaketime.
    pub fn library() -> Result<&'static str> {
        let found = LIBRARIES.into_iter().find(|path| Path::new(path).exists());
        found.ok_or_else(|| {
            let cause = std::io::Error::other("not found; run `apt-get install libfaketime`");
            Error::io("loading", LIBRARIES[0])(cause)
        })
    }

    /// Reads a clock that [`save`](Self::save) wrote. `None` if there is no such file.
    pub fn load(path: &Path) -> Result<Option<Self>> {
        read_json(path)
    }

    /// Stores the clock for machines that start later.
    pub fn save(&self, path: &Path) -> Result<()> {
        write_json(path, self)
    }

    /// Seconds on this clock per real second.
    pub fn speed(&self) -> f64 {
        self.speed
    }

    /// Makes `program` run on this clock.
    pub(crate) fn apply(&self, program: Program) -> Result<Program> {
        let elapsed = self.origin.elapsed().unwrap_or(Duration::ZERO);
        let lag = elapsed.as_secs_f64() * (1.0 - self.speed);
        Ok(program
            .env("LD_PRELOAD", Self::library()?)
            .env("FAKETIME", format!("-{lag:.0} x{}", self.speed))
            // libfaketime parses the speed with the locale's decimal separator.
            .env("LC_ALL", "C"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_starts_later_continues_the_same_clock() {
        if let Err(error) = ScaledClock::library() {
            return hive_testkit::skip(error);
        }
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("clock.json");
        assert_eq!(ScaledClock::load(&path).unwrap(), None);
        let origin = SystemTime::now() - Duration::from_secs(4000);
        ScaledClock {
            speed: 0.25,
            origin,
        }
        .save(&path)
        .unwrap();
        let clock = ScaledClock::load(&path).unwrap().unwrap();
        let date = clock.apply(Program::new("date").arg("+%s")).unwrap();
        let shown = Duration::from_secs(date.text().unwrap().trim().parse().unwrap());
        let advanced = (SystemTime::UNIX_EPOCH + shown).duration_since(origin);
        assert!((995..1100).contains(&advanced.unwrap().as_secs()));
    }
}
