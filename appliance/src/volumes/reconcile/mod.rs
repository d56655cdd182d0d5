//! The reconciliation loop. It is level-triggered: nothing depends on an event or on an earlier `hived` process.
//!
//! One task reads the records, and each volume has its own [passes](pass), so a slow volume delays no other. While
//! Raft is unavailable, resources are brought up, but nothing is demoted or unmounted.

mod background;
mod format;
pub(super) mod observe;
mod pass;
pub mod power;
pub(super) mod recovery;
pub(super) mod repair;
pub mod report;
pub(super) mod role;
mod schedule;
mod steps;
mod verify;

use std::future::pending;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use hive_inventory::volumes::PoolReport;
use hive_volumes::Module;
use hive_volumes::backoff::Backoff;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::drbd::{events, require_module};
use super::host::Host;
use super::records::Snapshot;
use crate::logging::notice;
use pass::Outcome;
use schedule::Schedule;

/// Between reads while a volume is not reconciled.
const BUSY_INTERVAL: Duration = Duration::from_secs(5);
const IDLE_INTERVAL: Duration = Duration::from_secs(15);
const DOCKER_EVENTS_RETRY: Duration = Duration::from_secs(5);
const DRBD_EVENTS_RETRY: Duration = Duration::from_secs(15);
const QUEUE_LENGTH: usize = 64;

enum Event {
    /// The result of a read that started at this time.
    Records(Instant, Option<Arc<Snapshot>>),
    /// The work for the whole host that follows a read has ended.
    HostChecked {
        pool: Option<PoolReport>,
        faults: Vec<String>,
    },
    PassEnded(String, Backoff, Outcome),
}

/// Runs until the process exits.
pub(super) async fn run(host: Arc<Host>) {
    tokio::spawn(watch_configs(Arc::clone(&host)));
    tokio::spawn(background::limit_resyncs(Arc::clone(&host)));
    tokio::spawn(background::follow_resync_rate(Arc::clone(&host)));
    tokio::spawn(verify::start_when_due(Arc::clone(&host)));
    tokio::spawn(verify::stop_when_needed(Arc::clone(&host)));
    watch_disks(&host);
    let (sender, mut events) = mpsc::channel(QUEUE_LENGTH);
    let mut schedule = Schedule::default();
    let (mut read_at, mut is_reading, mut has_records) = (Some(Instant::now()), false, false);
    tokio::spawn(report::refresh(Arc::clone(&host)));
    loop {
        let now = Instant::now();
        if !is_reading && read_at.is_some_and(|at| at <= now) {
            (read_at, is_reading) = (None, true);
            tokio::spawn(check_host(Arc::clone(&host), sender.clone()));
        }
        if require_module().is_ok() && !host.is_stopping() {
            for mut due in schedule.start_due(now) {
                let (host, sender) = (Arc::clone(&host), sender.clone());
                tokio::spawn(async move {
                    let outcome = pass::run(&host, &due.name, &mut due.backoff, due.oldest).await;
                    let ended = Event::PassEnded(due.name, due.backoff, outcome);
                    // The receiver is gone only when the process exits.
                    let _ = sender.send(ended).await;
                });
            }
        }
        // An overdue pass is waiting for the kernel module, which is checked again after each read.
        let next_pass = schedule.next().filter(|at| *at > now);
        let next_read = read_at.filter(|_| !is_reading);
        tokio::select! {
            Some(event) = events.recv() => match event {
                Event::Records(started, snapshot) => {
                    has_records = snapshot.is_some();
                    if let Some(snapshot) = snapshot {
                        schedule.update(&snapshot.records, started, Instant::now());
                        report::update(&host, |report| report.volumes.retain(|name, _| schedule.contains(name)));
                    }
                }
                Event::HostChecked { pool, faults } => {
                    report::update(&host, |report| (report.pool, report.faults) = (pool, faults));
                    is_reading = false;
                    let is_idle = has_records && schedule.is_reconciled();
                    read_at.get_or_insert(Instant::now() + if is_idle { IDLE_INTERVAL } else { BUSY_INTERVAL });
                }
                Event::PassEnded(name, backoff, outcome) => {
                    if outcome == Outcome::Removed {
                        report::update(&host, |report| drop(report.volumes.remove(&name)));
                    }
                    schedule.finish(&name, backoff, &outcome, Instant::now());
                }
            },
            () = host.wake.notified() => {
                let (now, due) = (Instant::now(), host.take_due());
                let known = due.iter().filter(|name| schedule.request(name, now)).count();
                if known < due.len() || due.is_empty() {
                    read_at = Some(now);
                }
            }
            () = until(next_pass.into_iter().chain(next_read).min()) => {}
        }
    }
}

async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => pending().await,
    }
}

/// Reads the records as soon as Docker reports a change of a config.
async fn watch_configs(host: Arc<Host>) {
    loop {
        // Other requests to Docker report the same error.
        let _ = host.engine.watch_configs(|| host.wake.notify_one()).await;
        sleep(DOCKER_EVENTS_RETRY).await;
    }
}

/// Starts a pass as soon as the disk of a DRBD 8.4 replica fails, so that the record stops calling it current.
fn watch_disks(host: &Arc<Host>) {
    let host = Arc::downgrade(host);
    thread::spawn(move || {
        loop {
            thread::sleep(DRBD_EVENTS_RETRY);
            let Some(host) = host.upgrade() else { return };
            let has_replica = (host.store.cached().records.volumes.values()).any(|record| {
                record.identity.module == Module::Drbd84 && record.state.part(host.me()).is_some()
            });
            if has_replica
                && require_module().is_ok()
                && let Err(error) = events::watch_disk_failures(|volume| {
                    host.disk_failed.notify_one();
                    host.look_again(volume);
                })
            {
                notice!("following DRBD's events: {error}");
            }
        }
    });
}

/// Reads the records, then does the work that concerns the whole host.
async fn check_host(host: Arc<Host>, events: mpsc::Sender<Event>) {
    let started = Instant::now();
    let result = host.store.read(started).await;
    let _ = (events.send(Event::Records(started, result.clone().ok()))).await;
    let mut faults: Vec<String> = Vec::new();
    match result {
        Ok(snapshot) => {
            let records = &snapshot.records;
            faults.extend(records.unreadable.iter().cloned());
            if let Err(error) = require_module()
                && !records.volumes.is_empty()
            {
                faults.push(error.into());
                for record in records.volumes.values() {
                    faults.extend(message(role::release_if_unused(&host, record).await));
                }
            }
            faults.extend(message(host.store.persist(&snapshot).await));
            host.labeler.notice(records);
            faults.extend(host.labeler.error());
        }
        Err(error) => {
            faults.push(error.into());
            if require_module().is_ok() && !host.is_stopping() {
                let errors = power::bring_up(&host).await.into_values();
                faults.extend(errors.map(String::from));
            }
        }
    }
    let pool = host.lvm.pool().await.unwrap_or_else(|error| {
        faults.push(error.into());
        None
    });
    faults.extend(message(report::refresh_other_pools(&host).await));
    let checked = Event::HostChecked { pool, faults };
    let _ = events.send(checked).await;
}

fn message(result: Result<(), impl ToString>) -> Option<String> {
    result.err().map(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use crate::volumes::host::tests::host;

    #[tokio::test]
    async fn without_a_swarm_the_cause_is_reported_and_nothing_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let host = host(dir.path());
        let mut reports = host.reports();
        let task = tokio::spawn(super::run(host));
        let report = reports.wait_for(Option::is_some).await.unwrap().clone();
        let report = report.unwrap();
        assert!(report.faults[0].contains("not in the site's swarm"));
        assert!(report.volumes.is_empty() && report.pool.is_none());
        task.abort();
        assert!(!dir.path().join("var").exists() && !dir.path().join("etc").exists());
    }
}
