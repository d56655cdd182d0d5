//! The clock of a new physical host that reaches no time server.
//!
//! Its hardware clock may keep local time. Certificates from the future would break the swarm once the clock is corrected,
//! whereas old ones are harmless. So the host sets its clock back before it bootstraps the swarm, and NTP or
//! `hive setup-hosts` then moves it forward.

use std::io::{self, Write as _};

use hive_inventory::options::ETC_PHYSICAL;
use hive_system::Program;
use rustix::time::{ClockId, Timespec, clock_settime};
use tracing::{info, warn};

use crate::paths::Paths;
use crate::swarm::clock::{hold_since, is_synchronized};
use crate::{calendar, durable};

/// The largest offset of a time zone, in seconds.
const MAX_ZONE_OFFSET: u64 = 14 * 3600;
/// In seconds.
const TOLERANCE: u64 = 120;
/// Exists once the host has been in a swarm. Its clock is never set back for a later one.
const ESTABLISHED: &str = "var/lib/hive/clock-established";
/// Below `/run`: the clock has been set back in this boot.
const SET_BACK: &str = "hive/clock-set-back";

fn set(time: u64) -> io::Result<()> {
    Ok(clock_settime(
        ClockId::Realtime,
        Timespec {
            tv_sec: time.cast_signed(),
            tv_nsec: 0,
        },
    )?)
}

/// Records that the host is in a swarm, if it is.
pub(crate) fn remember_membership(paths: &Paths) {
    let marker = paths.root().join(ESTABLISHED);
    if paths.docker_certificate.exists()
        && !marker.exists()
        && let Err(error) = durable::store(&marker, b"")
    {
        warn!("{error}");
    }
}

/// Call before a swarm is bootstrapped with an unsynchronized clock.
pub(crate) fn set_back(paths: &Paths) {
    let marker = paths.run(SET_BACK);
    if !paths.etc(ETC_PHYSICAL).exists()
        || marker.exists()
        || paths.root().join(ESTABLISHED).exists()
    {
        return;
    }
    match set(calendar::now().saturating_sub(MAX_ZONE_OFFSET))
        .and_then(|()| durable::replace(&marker, b""))
    {
        Ok(()) => info!(
            "no time server responds, so the clock is 14 hours back until one does or `hive setup-hosts` runs"
        ),
        Err(error) => warn!("setting the clock back: {error}"),
    }
}

/// `hived clock`: takes the operator's time, or prints a warning if it must not. The first line of output requests the
/// time, so that a slow login does not falsify it.
///
/// # Errors
/// The input is not a number, or the clock cannot be set.
pub fn adopt(paths: &Paths) -> io::Result<()> {
    if !paths.etc(ETC_PHYSICAL).exists() {
        return Ok(());
    }
    remember_membership(paths);
    if is_synchronized() {
        return Ok(());
    }
    let containers = std::fs::read_dir(paths.root().join("var/lib/docker/containers"));
    let has_containers = containers.is_ok_and(|mut entries| entries.next().is_some());
    let mut line = String::new();
    writeln!(io::stdout(), "time?")?;
    io::stdin().read_line(&mut line)?;
    let time: u64 = line.trim().parse().map_err(io::Error::other)?;
    let (now, marker) = (calendar::now(), paths.run(SET_BACK));
    let offset = now.abs_diff(time);
    if offset <= TOLERANCE {
        return Ok(());
    }
    let obstacle = if hold_since(&paths.docker_certificate) > Some(time) {
        "the swarm's certificates would not be valid yet; check this computer's clock"
    } else if has_containers && !marker.exists() {
        "it has containers; set `hive_ntp_servers`"
    } else {
        set(time)?;
        drop(std::fs::remove_file(marker));
        // Otherwise the next boot starts with the wrong time again.
        return match Program::new("hwclock")
            .package("util-linux-extra")
            .args(["--systohc", "--utc", "--noadjfile"])
            .output()
        {
            Ok(_) => Ok(()),
            Err(error) => writeln!(
                io::stdout(),
                "set its hardware clock to UTC in the firmware setup: {error}"
            ),
        };
    };
    writeln!(
        io::stdout(),
        "its clock differs from this computer's by {offset} s, and is not set because {obstacle}"
    )
}
