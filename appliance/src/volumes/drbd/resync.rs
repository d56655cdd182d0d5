//! `hived volumes before-resync`: DRBD 8.4's `before-resync-target` handler.
//!
//! A resync makes its target inconsistent until it ends, so the handler takes a snapshot first. Reconciliation deletes
//! it. The handler does not need the daemon, since resyncs begin early at boot. A snapshot that fails does not fail the
//! handler: that would drop the connection, and leave the volume on one replica for as long as the cause lasts.

use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use hive_system::lvm::{self, LvmError};
use hive_system::{Failure, Program};
use hive_volumes::inspection::Replica;
use hive_volumes::seen::{SeenError, proc_drbd};
use hive_volumes::storage::{self, Kind, SnapshotName};

use super::log_from_handler;
use crate::calendar;

/// For the other handlers, and for the listing. The peer's writes wait meanwhile, and it disconnects after 28 s.
const TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(50);

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("reading /proc/drbd: {0}")]
    Read(#[from] std::io::Error),
    #[error(transparent)]
    Parse(#[from] SeenError),
    #[error(transparent)]
    Lvm(#[from] LvmError),
    #[error(transparent)]
    Program(#[from] Failure),
    #[error("its logical volume or DRBD device is missing")]
    Missing,
    #[error("the thin pool has too little free space for one")]
    PoolFull,
}

/// Runs [`protect`] for one volume at a time, since LVM serializes them anyway.
///
/// Returns false if its turn does not come. DRBD then disconnects, and reconciliation connects again later.
pub fn protect_in_turn(lock: &Path, group: &str, volume: &str, minor: &str) -> bool {
    let (lock, start) = (File::create(lock), Instant::now());
    while let Ok(Err(TryLockError::WouldBlock)) = lock.as_ref().map(File::try_lock) {
        if start.elapsed() >= TIMEOUT {
            log_from_handler(&format!(
                "volume {volume} resyncs later, after others have their snapshots"
            ));
            return false;
        }
        sleep(POLL);
    }
    protect(group, volume, minor);
    true
}

/// Takes the snapshot, or logs why not.
pub fn protect(group: &str, volume: &str, minor: &str) {
    let result = fs::read_to_string("/proc/drbd").map_err(Error::from);
    let result = result.and_then(|status| {
        let list = || Ok(lvm::read_list(&lvm::list(group).within(TIMEOUT).text()?)?);
        if let Some(create) = command(group, volume, minor, &status, list, calendar::now())? {
            // Without a timeout: killing it could leave the replica suspended.
            create.output()?;
        }
        Ok(())
    });
    if let Err(error) = result {
        log_from_handler(&format!(
            "volume {volume} resyncs without a snapshot: {error}"
        ));
    }
}

/// An inconsistent replica needs no snapshot: it is new, or has one from before its interrupted resync.
fn command(
    group: &str,
    volume: &str,
    minor: &str,
    status: &str,
    list: impl FnOnce() -> Result<Vec<lvm::LogicalVolume>, Error>,
    now: u64,
) -> Result<Option<Program>, Error> {
    let resources = proc_drbd::read(status, |_| String::new())?;
    let resource = minor.parse().ok().and_then(|minor| resources.get(&minor));
    let resource = resource.ok_or(Error::Missing)?;
    if !Replica::from(resource).is_consistent() {
        return Ok(None);
    }
    let volumes = crate::volumes::storage::lvm::group(&list()?);
    let origin = volumes.get(volume).ok_or(Error::Missing)?;
    let instance = origin.instance().ok_or(Error::Missing)?;
    let out_of_sync = resource.peers.values().map(|peer| peer.out_of_sync).sum();
    if !volumes.has_space_for_resync(volume, out_of_sync) {
        return Err(Error::PoolFull);
    }
    let name = SnapshotName::generated(Kind::Resync, now).logical_volume(volume);
    let (instance, created) = (format!("hive.volume.{instance}"), storage::created_tag(now));
    let tags = [instance.as_str(), &created];
    Ok(Some(lvm::snapshot(group, volume, &name, &tags, false)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn handle(disk: &str, pool_used: &str) -> Result<Option<String>, Error> {
        let status =
            format!(" 2: cs:WFSyncUUID ro:Secondary/Primary ds:{disk}/UpToDate C r-----\n");
        let listing = format!(
            r#"{{"report": [{{"lv": [
            {{"lv_name":"pool", "lv_size":"99999999", "lv_tags":"", "lv_active":"active", "pool_lv":"", "data_percent":"{pool_used}", "metadata_percent":"10.5"}},
            {{"lv_name":"db", "lv_size":"9999", "lv_tags":"hive.volume.0a", "lv_active":"active", "pool_lv":"pool", "data_percent":"1.00", "metadata_percent":""}}
            ]}}]}}"#
        );
        let list = || Ok(lvm::read_list(&listing)?);
        let create = command("vg", "db", "2", &status, list, 77)?;
        Ok(create.map(|create| format!("{:?}", create.command().get_args().collect::<Vec<_>>())))
    }

    #[test]
    fn only_a_consistent_target_gets_a_snapshot() {
        let create = handle("Outdated", "50.00").unwrap().unwrap();
        assert!(
            create.ends_with(r#""hive.volume.0a", "--addtag", "hive.created.77", "--name", "db+snap.resync-77", "vg/db"]"#),
            "{create}"
        );
        assert!(handle("Inconsistent", "50.00").unwrap().is_none());
        assert!(matches!(handle("Outdated", "91.00"), Err(Error::PoolFull)));
    }
}
