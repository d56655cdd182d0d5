//! A Docker Engine that rotates its gossip keys within seconds.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::which;

/// How often a swarm's leader rotates the keys of the overlay networks.
const KEY_ROTATION: Duration = Duration::from_secs(12 * 3600);

/// Writes `usr/sbin/dockerd` below `directory`: a copy that rotates its keys after `interval`.
///
/// Docker has no setting for this. Go reads the monotonic clock without the C library, so libfaketime does not reach
/// it, and a time namespace cannot move under a running leader.
pub fn engine_with_key_rotation(directory: &Path, interval: Duration) {
    let nanoseconds = |time: Duration| u64::try_from(time.as_nanos()).unwrap().to_le_bytes();
    let original = which("dockerd").unwrap();
    let mut program = fs::read(&original).unwrap();
    let constant = nanoseconds(KEY_ROTATION);
    let windows = program.windows(constant.len()).enumerate();
    let found = Vec::from_iter(windows.filter(|(_, it)| *it == constant).map(|(at, _)| at));
    let [at] = found[..] else {
        panic!("dockerd has the constant {} times", found.len());
    };
    program[at..at + constant.len()].copy_from_slice(&nanoseconds(interval));
    let copy = directory.join("usr/sbin/dockerd");
    fs::create_dir_all(copy.parent().unwrap()).unwrap();
    fs::write(&copy, program).unwrap();
    fs::set_permissions(copy, original.metadata().unwrap().permissions()).unwrap();
}
