//! What successive readings of DRBD 8.4's `/proc/drbd` show: hung disks, and how long I/O has been suspended.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use hive_volumes::health::stall::{self, Stall};
use hive_volumes::seen::Resource;
use hive_volumes::seen::proc_drbd::{self, Activity};

use super::error::{Error, Result};
use super::status::PROC_DRBD;

/// One reading, by minor. It is empty with DRBD 9.
pub struct Reading {
    pub resources: BTreeMap<u8, Resource>,
    pub activities: BTreeMap<u8, Activity>,
}

pub fn read_proc() -> Result<Reading> {
    let text = fs::read_to_string(PROC_DRBD).map_err(|_| Error::NoModule)?;
    let resources = proc_drbd::read(&text, |_| "the peer".to_owned());
    Ok(Reading {
        resources: resources.map_err(|error| Error::Status(error.to_string()))?,
        activities: proc_drbd::activities(&text),
    })
}

#[derive(Debug, Default)]
struct Device {
    stall: Stall,
    /// When the disk was found to hang, which is [`stall::TIMEOUT`] after it stopped.
    stalled_since: Option<Instant>,
    suspended_since: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct Devices(BTreeMap<u8, Device>);

impl Devices {
    /// Records a reading, and returns the minors whose disk has started or stopped hanging.
    pub fn update(&mut self, reading: &Reading, now: Instant) -> Vec<u8> {
        (self.0).retain(|minor, _| reading.resources.contains_key(minor));
        let mut changed = Vec::new();
        for (minor, resource) in &reading.resources {
            let device = self.0.entry(*minor).or_default();
            let activity = reading.activities.get(minor).copied().unwrap_or_default();
            let is_stalled = device.stall.observe(&activity, resource.suspended, now);
            if device.stalled_since.is_some() != is_stalled {
                device.stalled_since = is_stalled.then_some(now);
                changed.push(*minor);
            }
            let since = device.suspended_since.unwrap_or(now);
            device.suspended_since = resource.suspended.then_some(since);
        }
        changed
    }

    /// For how long the disk has completed no request, if it counts as hung.
    pub fn stalled_for(&self, minor: u8) -> Option<Duration> {
        Some(stall::TIMEOUT + self.0.get(&minor)?.stalled_since?.elapsed())
    }

    pub fn suspended_for(&self, minor: u8) -> Duration {
        let since = self.0.get(&minor).and_then(|device| device.suspended_since);
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}
