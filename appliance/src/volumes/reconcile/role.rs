//! Promotion and demotion, with the DRBD 8.4 lease around them. The caller holds the volume's lock.

use std::time::Duration;

use hive_system::drbd;
use hive_volumes::upkeep::{self, Backing, Seen};
use hive_volumes::{Module, PartKind, Record, lease};
use tokio::time::timeout;
use tracing::info;

use super::observe;
use crate::swarm::Written;
use crate::volumes::drbd::require_module;
use crate::volumes::error::{Error, Result};
use crate::volumes::host::Host;
use crate::volumes::records::{self, ATTEMPTS};

/// Docker waits for an unmount. After this, reconciliation releases the lease instead.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

pub async fn promote(host: &Host, record: &Record, seen: &Seen) -> Result<()> {
    if (seen.resource.as_ref()).is_some_and(|resource| resource.primary) {
        return Ok(());
    }
    let name = &record.identity.name;
    if host.disk_failures.is_flagged(&record.identity.birthmark) {
        let (volume, host) = (name.clone(), host.me().to_owned());
        return Err(Error::DiskFailed { volume, host });
    }
    if has_former_replica(host, record).await? {
        let (volume, host) = (name.clone(), host.me().to_owned());
        return Err(Error::FormerReplica { volume, host });
    }
    if record.identity.module == Module::Drbd84 {
        acquire(host, record).await?;
    }
    Ok(host.drbd.run(drbd::primary(name.as_str())).await?)
}

/// Whether this host was removed from the volume and added again, and still has its earlier replica. That may have come
/// up at boot from a cached record, and the peers no longer track what it lacks.
async fn has_former_replica(host: &Host, record: &Record) -> Result<bool> {
    let part = record.state.part(host.me());
    if part.is_none_or(|part| part.kind != PartKind::Copy || part.back == 0) {
        return Ok(false);
    }
    let is_made = |backing: Backing| upkeep::is_made(record, host.me(), &backing);
    // LVM may hang on another volume's disk.
    Ok(!host.lvm.last_backing(record).is_some_and(is_made)
        && !host.lvm.backing(record).await?.volume.is_some_and(is_made))
}

/// Each attempt reads the record, then observes DRBD.
async fn acquire(host: &Host, record: &Record) -> Result<()> {
    let volume = || record.identity.name.clone();
    for _ in 0..ATTEMPTS {
        let record = host.store.refresh(record).await?;
        let seen = observe::quick(host, &record).await?;
        let context = observe::context_for_promotion(host, &record, &seen).await?;
        let view = upkeep::view(&record, &context.borrow(), &seen).ok_or_else(|| Error::Down {
            volume: volume(),
            host: host.me().to_owned(),
        })?;
        let state = lease::acquire(&record.state, &view).map_err(|refusal| Error::Lease {
            volume: volume(),
            refusal,
        })?;
        if host.store.write(&record, &state).await? == Written::Done {
            return Ok(());
        }
    }
    Err(Error::Conflict(volume()))
}

pub async fn demote(host: &Host, record: &Record) -> Result<()> {
    let name = record.identity.name.as_str();
    host.drbd.run(drbd::secondary(name)).await?;
    if record.identity.module == Module::Drbd84 {
        let (action, limit) = ("accept a change", RELEASE_TIMEOUT);
        let result = timeout(limit, release(host, record)).await;
        let timed_out = |_| Err(records::Error::Timeout { action, limit }.into());
        if let Err(error) = result.unwrap_or_else(timed_out) {
            info!("the lease of volume {name} is released later: {error}");
            host.look_again(name);
        }
    }
    Ok(())
}

async fn release(host: &Host, record: &Record) -> Result<()> {
    for _ in 0..ATTEMPTS {
        let record = host.store.refresh(record).await?;
        let Some(state) = lease::release(&record.state, host.me()) else {
            return Ok(());
        };
        if host.store.write(&record, &state).await? == Written::Done {
            return Ok(());
        }
    }
    Err(Error::Conflict(record.identity.name.clone()))
}

/// Releases the lease of a volume that is down here and cannot be reconciled, since its disk or the kernel module may
/// never return.
pub async fn release_if_unused(host: &Host, record: &Record) -> Result<()> {
    if upkeep::released(record, host.me(), &Seen::default()).is_none() {
        return Ok(());
    }
    let seen = match require_module() {
        Ok(()) => observe::quick(host, record).await.ok(),
        Err(_) => Some(Seen::default()),
    };
    // A volume that cannot be observed may be in use.
    if let Some(state) = seen.and_then(|seen| upkeep::released(record, host.me(), &seen)) {
        host.store.write(record, &state).await?;
    }
    Ok(())
}

/// Mounts a promoted volume and grows its file system.
pub async fn mount(host: &Host, record: &Record) -> Result<()> {
    host.file_systems.mount(&record.identity).await?;
    // The volume is usable regardless. Reconciliation retries, and reports the error.
    if let Err(error) = host.file_systems.grow(&record.identity).await {
        info!("{error}");
        host.look_again(record.identity.name.as_str());
    }
    Ok(())
}
