//! `hived volumes disk-failed`: DRBD 8.4's `local-io-error` handler. See [`hive_volumes::health::takeover`].
//!
//! The kernel reports the failed disk to the peer only after this handler has returned (`after_state_ch` in
//! drivers/block/drbd/drbd_state.c). The peer therefore sees a lost connection, and suspends I/O until it has fenced.
//! The handler does not need the daemon.

use std::process::Stdio;
use std::thread::sleep;
use std::time::{Duration, Instant};

use hive_system::drbd;
use hive_volumes::seen::{DiskState, Resource};

use super::{log_from_handler, read_proc};
use crate::calendar;
use crate::paths::Paths;
use crate::volumes::storage::DiskFailures;

/// For the disconnection. `hived` disconnects too, if this fails.
const TIMEOUT: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(20);

/// Disconnects the resource, and flags the replica.
pub fn handle(paths: &Paths, volume: &str, instance: &str, minor: &str) {
    let resource = || read_proc().ok()?.resources.remove(&minor.parse().ok()?);
    let is_behind = resource().is_none_or(|resource| may_be_behind(&resource));
    // The command is not awaited: it returns only after the kernel's worker has, which is waiting for this handler.
    let mut disconnect = drbd::force_disconnect(volume).command();
    let disconnect = (disconnect.stdin(Stdio::null()).stdout(Stdio::null())).stderr(Stdio::null());
    let mut errors = Vec::from_iter(
        disconnect
            .spawn()
            .err()
            .map(|e| format!("disconnecting: {e}")),
    );
    let failures = DiskFailures::new(paths);
    errors.extend((failures.count(instance, calendar::now()).err()).map(String::from));
    if is_behind {
        errors.extend(failures.flag(instance).into_iter().map(String::from));
    }
    let is_connected = |r: Resource| r.peers.values().any(|peer| peer.connection.is_up());
    let start = Instant::now();
    while resource().is_some_and(is_connected) && start.elapsed() < TIMEOUT {
        sleep(POLL);
    }
    let errors: String = errors.iter().map(|error| format!("; {error}")).collect();
    log_from_handler(&format!(
        "volume {volume}: its disk has failed{errors}. EVENT=disk-failed VOLUME={volume}"
    ));
}

/// Whether the peer may have acknowledged a write that this disk failed.
fn may_be_behind(resource: &Resource) -> bool {
    let mut peers = resource.peers.values();
    peers.any(|peer| matches!(peer.disk, DiskState::UpToDate | DiskState::Unknown))
}
