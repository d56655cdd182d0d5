//! Reboots a suspended primary after another host has taken its volume over.
//!
//! Processes that wait for suspended I/O cannot be killed, so an orderly shutdown or a global sync would hang. No
//! acknowledged write is lost.

use std::fs::{self, File};
use std::time::Duration;

use hive_system::Program;
use hive_volumes::Record;
use hive_volumes::health::Limit;
use hive_volumes::health::takeover::may_reboot;
use rustix::system::RebootCommand;
use tracing::{error, info};

use crate::logging::EMERGENCY;
use crate::volumes::host::Host;
use crate::volumes::storage::Error;
use crate::{calendar, durable};

/// For each attempt to save the journal.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);
/// `b` reboots at once, without syncing or unmounting (Documentation/admin-guide/sysrq.rst).
const SYSRQ: &str = "/proc/sysrq-trigger";

/// Returns only if the reboot is [not allowed](may_reboot), would cost the swarm its quorum, or fails.
pub async fn if_allowed(host: &Host, record: &Record) {
    let (name, now) = (&record.identity.name, calendar::now());
    let log = host.paths.volumes_kept.with_file_name("reboots");
    let read = log.clone();
    let read = move || Ok::<_, Error>(fs::read_to_string(read).unwrap_or_default());
    let text = (host.executor).blocking("reading the past reboots".into(), SYNC_TIMEOUT, read);
    let text = text.await.unwrap_or_default();
    let mut reboots = Vec::from_iter(text.lines().filter_map(|line| line.parse::<u64>().ok()));
    let cached = host.store.cached();
    if !may_reboot(cached.records.volumes.values(), host.me(), &reboots, now)
        || !host.access().can_spare_this_host(cached.live.as_ref())
    {
        return;
    }
    let holder = record.state.lease.holder.as_deref();
    error!(
        priority = EMERGENCY,
        event = "overtaken",
        volume = %name,
        "volume {name} was in use here, and {} has taken over: unacknowledged writes are discarded. \
         Rebooting, because processes blocked on its suspended I/O cannot be killed.",
        holder.unwrap_or("another host")
    );
    reboots.push(now);
    let last = reboots.iter().rev().take(Limit::REBOOTS.count).rev();
    let text: String = last.map(|time| format!("{time}\n")).collect();
    let journal = Program::new("journalctl").arg("--sync");
    if let Err(error) = host.executor.run(journal, SYNC_TIMEOUT).await {
        info!("{error}");
    }
    // Only the file system with the journal, since others may be suspended.
    let cache = &host.paths.volumes_kept;
    let state = cache.parent().unwrap_or(cache).to_owned();
    let sync = move || {
        let synced = durable::replace(&log, text.as_bytes())
            .and_then(|()| Ok(rustix::fs::syncfs(File::open(&state)?)?));
        synced.map_err(|error| Error::io("syncing", &state, error))
    };
    let operation = "syncing /var".into();
    if let Err(error) = host.executor.blocking(operation, SYNC_TIMEOUT, sync).await {
        info!("{error}");
    }
    if let Err(error) = fs::write(SYSRQ, "b") {
        info!("{SYSRQ}: {error}");
    }
    if let Err(error) = rustix::system::reboot(RebootCommand::Restart) {
        error!(
            priority = EMERGENCY,
            "reboot failed ({error}); reboot this machine manually"
        );
    }
}
