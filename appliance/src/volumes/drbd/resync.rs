//! `hived volumes before-resync`: DRBD 8.4's `before-resync-target` handler.
//!
//! A resync makes its target inconsistent until it ends, so the handler takes a snapshot first. Reconciliation deletes
//! it. The handler does not need the daemon, since resyncs begin early at boot. It always succeeds: a failure would drop
//! the connection, and leave the volume on one replica for as long as the cause lasts.

use std::fs;
use std::time::Duration;

use hive_system::lvm::{self, LvmError};
use hive_system::{Failure, Program};
use hive_volumes::inspection::Replica;
use hive_volumes::seen::{SeenError, proc_drbd};
use hive_volumes::storage::{self, Kind, SnapshotName};

use crate::calendar;

/// For each of two programs. The peer's writes wait meanwhile, and it disconnects after 28 s.
const TIMEOUT: Duration = Duration::from_secs(12);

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
    #[error("the thin pool is nearly full")]
    PoolFull,
}

/// Takes the snapshot, or logs why not.
pub fn protect(group: &str, volume: &str, minor: &str) {
    let result = fs::read_to_string("/proc/drbd").map_err(Error::from);
    let result = result.and_then(|status| {
        let list = || Ok(lvm::read_list(&lvm::list(group).within(TIMEOUT).text()?)?);
        if let Some(create) = command(group, volume, minor, &status, list, calendar::now())? {
            create.within(TIMEOUT).output()?;
        }
        Ok(())
    });
    if let Err(error) = result {
        let message = format!("volume {volume} resyncs without a snapshot: {error}");
        // The kernel gives its helpers no standard error.
        let logger = Program::new("logger").args(["--priority", "warning", "--tag", "hived"]);
        if logger.arg(&message).within(TIMEOUT).output().is_err() {
            eprintln!("hived: {message}");
        }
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
    if !Replica::from(resource.ok_or(Error::Missing)?).is_consistent() {
        return Ok(None);
    }
    let volumes = crate::volumes::storage::lvm::group(&list()?);
    let origin = volumes.get(volume).ok_or(Error::Missing)?;
    let (pool, instance) = (origin.pool.as_deref(), origin.instance());
    let (pool, instance) = pool.zip(instance).ok_or(Error::Missing)?;
    if !volumes.has_space(pool, 0) {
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
