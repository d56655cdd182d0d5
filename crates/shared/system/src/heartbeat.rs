//! Shows whether the writer of a file is still running, by a clock that is never set.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use rustix::time::{ClockId, clock_gettime};

use crate::atomic::{self, Durability};

fn uptime() -> u64 {
    u64::try_from(clock_gettime(ClockId::Boottime).tv_sec).unwrap_or_default()
}

/// Records that `file` is current now. The record is a file beside it, and must not survive a reboot.
pub fn beat(file: &Path) -> io::Result<()> {
    let text = uptime().to_string();
    let record = file.with_extension("heartbeat");
    let temporary = file.with_extension("heartbeat-new");
    atomic::replace(
        &record,
        &temporary,
        0o644,
        text.as_bytes(),
        Durability::Buffered,
    )
}

/// The time since the last [`beat`], if there was one.
pub fn age(file: &Path) -> Option<Duration> {
    let text = fs::read_to_string(file.with_extension("heartbeat")).ok()?;
    let last = text.trim().parse().ok()?;
    Some(Duration::from_secs(uptime().saturating_sub(last)))
}
