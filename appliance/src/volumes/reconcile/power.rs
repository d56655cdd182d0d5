//! `hived volumes up` and `hived volumes down`, run by hive-volumes.service.
//!
//! Resources come up from the cached records before Docker starts. They go down after Docker has stopped, and before
//! the network does.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use hive_system::drbd::{down as drbd_down, secondary};
use hive_volumes::upkeep::{Seen, Step, is_attached, is_made};
use hive_volumes::{PartKind, Record};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::{observe, steps};
use crate::membership::View;
use crate::membership::site::{Place, place};
use crate::paths::Paths;
use crate::volumes::drbd::{self, ResourceFiles, require_module};
use crate::volumes::error::Error;
use crate::volumes::executor::Executor;
use crate::volumes::host::{Host, stop_marker};
use crate::volumes::storage::{self, mounts, removed};

/// How long the start of Docker may be delayed. Containers wait longer for their volumes.
const UP_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the shutdown may be delayed.
const DOWN_TIMEOUT: Duration = Duration::from_secs(60);
/// A disk may appear late, or a process may still be exiting.
const RETRY: Duration = Duration::from_secs(1);

/// Brings this host's resources up. Those that fail are logged and left to the daemon.
pub fn up(paths: &Paths) -> Result<(), String> {
    let seed = crate::status::observe::seed(&paths.seed)?;
    let Place::Hive(hive) = place(seed.as_ref()) else {
        return Ok(());
    };
    let disk = seed.and_then(|seed| seed.disks.mirrored);
    block_on(async {
        let marker = stop_marker(paths);
        removed(&marker, fs::remove_file(&marker))?;
        let (_sender, view) = watch::channel(View::default());
        let host = Host::new(paths.clone(), &hive, disk, view)?;
        let (start, mut logged) = (Instant::now(), BTreeSet::new());
        loop {
            let errors = match require_module() {
                Err(error) if !host.store.cached().records.volumes.is_empty() => {
                    BTreeMap::from([("DRBD".to_owned(), error.into())])
                }
                _ => bring_up(&host).await,
            };
            for (name, error) in &errors {
                let line = format!("<4>hived: {name} is not up, and is tried again: {error}");
                if logged.insert(line.clone()) {
                    crate::logging::line(&line);
                }
            }
            if errors.is_empty() || start.elapsed() >= UP_TIMEOUT {
                return Ok(());
            }
            sleep(RETRY).await;
        }
    })
}

/// Unmounts and demotes all volumes and takes their resources down. The daemon leaves them alone from then on.
///
/// A DRBD 8.4 lease is kept, since Raft may be gone already. This host releases it after the next boot, unless another
/// has taken it because this one was down or a connected secondary.
pub fn down(paths: &Paths) -> Result<(), String> {
    if let Err(error) = crate::durable::replace(&stop_marker(paths), b"") {
        // With a full /run the daemon may bring a resource up again, but most still go down in order.
        warn!("{error}");
    }
    block_on(async {
        let executor = Executor::default();
        let mut tasks = JoinSet::new();
        for name in ResourceFiles(paths.resources.clone()).names()? {
            let (executor, at) = (executor.clone(), paths.volumes_mounted.join(&name));
            tasks.spawn(async move {
                let seconds = DOWN_TIMEOUT.as_secs();
                match timeout(DOWN_TIMEOUT, take_down(&executor, &name, &at)).await {
                    Ok(result) => result.err().map(|error| format!("volume {name}: {error}")),
                    Err(_) => Some(format!(
                        "volume {name}: it did not go down within {seconds} s"
                    )),
                }
            });
        }
        let errors: Vec<String> = tasks.join_all().await.into_iter().flatten().collect();
        match errors.is_empty() {
            true => Ok(()),
            false => Err(errors.join("; ")),
        }
    })
}

async fn take_down(executor: &Executor, name: &str, at: &Path) -> Result<(), storage::Error> {
    let attempt = async || {
        let (operation, at) = (format!("unmounting {}", at.display()), at.to_owned());
        let unmount = move || mounts::unmount(&at);
        executor.blocking(operation, drbd::TIMEOUT, unmount).await?;
        // A primary cannot be taken down. Both commands succeed for a resource that is down already.
        executor.run(secondary(name), drbd::TIMEOUT).await?;
        executor.run(drbd_down(name), drbd::TIMEOUT).await?;
        Ok(())
    };
    let start = Instant::now();
    loop {
        match attempt().await {
            Err(_) if start.elapsed() < DOWN_TIMEOUT / 2 => sleep(RETRY).await,
            result => return result,
        }
    }
}

fn block_on(work: impl Future<Output = Result<(), String>>) -> Result<(), String> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = (runtime.enable_all().build()).map_err(|error| format!("starting: {error}"))?;
    let result = runtime.block_on(work);
    // Dropping the runtime would wait for threads that are blocked in the kernel.
    runtime.shutdown_background();
    result
}

/// Brings resources up from the cached records, and returns the errors by volume. Connecting never loses data, however
/// old the record is, unless the replica's disk has failed.
pub(super) async fn bring_up(host: &Host) -> BTreeMap<String, Error> {
    let (cached, start) = (host.store.cached(), Instant::now());
    let mut errors = BTreeMap::new();
    for (name, record) in &cached.records.volumes {
        // Whoever holds the lock brings the resource up too, and must not delay the other volumes.
        if record.state.part(host.me()).is_some()
            && record.state.removal.is_none()
            && !host.disk_failures.is_flagged(&record.identity.birthmark)
            && let Ok(held) = timeout(RETRY, host.lock(name)).await
        {
            held.says(Step::Adjust.to_string());
            if let Err(error) = bring_one_up(host, record, start).await {
                errors.insert(name.clone(), error);
            }
        }
    }
    errors
}

async fn bring_one_up(host: &Host, record: &Record, start: Instant) -> Result<(), Error> {
    let resource = host.drbd.resource(record).await?;
    if resource.is_some_and(|resource| is_attached(record, host.me(), &resource)) {
        return Ok(());
    }
    let mut activate = None;
    if record.state.part(host.me()).map(|part| part.kind) == Some(PartKind::Copy) {
        let backing = host.lvm.backing_since(record, start).await?.volume;
        let backing = backing.ok_or_else(|| Error::NoBackingDevice(record.identity.backing()))?;
        if !is_made(record, host.me(), &backing) {
            // Creating metadata needs a current record.
            return Ok(());
        }
        // The pool may still have been in its check when udev activated the volumes.
        activate = (!backing.active).then_some(Step::Activate);
    }
    let file = observe::resource_file(host, record)?;
    for step in activate.into_iter().chain([Step::WriteFile, Step::Adjust]) {
        steps::execute(host, record, &Seen::default(), &file, &step).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_without_a_seed_has_nothing_to_bring_up() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(up(&Paths::below(dir.path())), Ok(()));
    }

    #[test]
    fn down_stops_the_daemon_from_reconciling() {
        let dir = tempfile::tempdir().unwrap();
        let paths = Paths::below(dir.path());
        fs::create_dir_all(&paths.resources).unwrap();
        let host = crate::volumes::host::tests::host(dir.path());
        assert!(!host.is_stopping());
        assert_eq!(down(&paths), Ok(()));
        assert!(host.is_stopping());
    }
}
