//! Starts scheduled online verifies, and stops those that must not run; see [`hive_volumes::verify`].

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hive_system::drbd;
use hive_volumes::health::background::{is_in_step, is_verify_due, may_verify};
use hive_volumes::seen::Resource;
use hive_volumes::verify::{STATE_DIRECTORY, State, Stop, obstacle};
use hive_volumes::{Birth, Module, Record};
use tokio::time::{Instant, sleep};
use tracing::info;

use crate::logging::notice;
use crate::volumes::error::{Error, Result};
use crate::volumes::host::Host;
use crate::volumes::storage::{self, mounts};
use crate::{calendar, durable};

const START_INTERVAL: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_secs(5);
/// Before a verify that failed, was interrupted or was stopped by `hived` continues.
const RETRY: Duration = Duration::from_secs(3600);
/// Before one that the operator stopped continues.
const OPERATOR_PAUSE: Duration = Duration::from_secs(24 * 3600);

/// Runs until the process exits. The first host of a volume verifies it.
pub async fn start_when_due(host: Arc<Host>) {
    let mut attempts: BTreeMap<String, Instant> = BTreeMap::new();
    loop {
        sleep(START_INTERVAL).await;
        attempts.retain(|_, start| start.elapsed() < RETRY);
        for (name, record) in &host.store.cached().records.volumes {
            let state = &record.state;
            let is_ours = state.copies().next() == Some(host.me()) && state.copies().count() > 1;
            if is_ours
                && state.birth == Birth::Formatted
                && !attempts.contains_key(name)
                && let Err(error) = verify_if_due(&host, record).await
            {
                notice!("volume {name}: scheduled verify: {error}");
                attempts.insert(name.clone(), Instant::now());
            }
        }
    }
}

/// Runs until the process exits. It also covers the verifies that the operator or an earlier `hived` started.
pub async fn stop_when_needed(host: Arc<Host>) {
    loop {
        sleep(POLL).await;
        for (name, record) in &host.store.cached().records.volumes {
            // The report saves a query to DRBD for each idle volume.
            let is_verifying = host.report.borrow().as_ref().is_some_and(|report| {
                let resource = report.volumes.get(name).and_then(|v| v.resource.as_ref());
                resource.is_some_and(|r| r.peers.values().any(|p| p.connection == "Verifying"))
            });
            if is_verifying && let Err(error) = stop_if_needed(&host, record).await {
                notice!("volume {name}: checking its verify: {error}");
            }
        }
    }
}

async fn stop_if_needed(host: &Host, record: &Record) -> Result<()> {
    let (name, state) = (record.identity.name.as_str(), read_state(host, record));
    let schedule = match state {
        // A schedule that cannot be read stops nothing.
        Some(State::Scheduled | State::Stopped(Stop::Schedule)) => {
            let policy = host.access().policy().await;
            policy.ok().map(|policy| policy.verify)
        }
        _ => None,
    };
    let Some(stop) = obstacle(must_grow(record), schedule, calendar::now()) else {
        return Ok(());
    };
    let resource = host.drbd.resource(record).await?;
    for peer in resource.iter().flat_map(Resource::verifying_with) {
        // First, so that nothing takes the verify for finished.
        write(&state_file(host, record), State::Stopped(stop).text())?;
        let peer = (record.identity.module == Module::Drbd9).then_some(peer);
        // The command fails if the peer started the verify. That host stops it then.
        if host.drbd.run(drbd::stop_verify(name, peer)).await.is_ok() {
            info!("volume {name}: stopping its verify, because {stop}");
        }
    }
    Ok(())
}

async fn verify_if_due(host: &Host, record: &Record) -> Result<()> {
    let (identity, name) = (&record.identity, record.identity.name.as_str());
    let path = time_file(host, record);
    let record_time = || write(&path, &calendar::now().to_string());
    let last = fs::read_to_string(&path).ok();
    let last = last.and_then(|text| text.trim().parse().ok());
    // A time in the future would postpone verifies for as long as the clock was wrong.
    let Some(last) = last.filter(|last| *last <= calendar::now()) else {
        return record_time();
    };
    if !is_verify_due(identity.id, last, calendar::now()) || is_paused(host, record) {
        return Ok(());
    }
    let schedule = host.access().policy().await?.verify;
    if obstacle(must_grow(record), Some(schedule), calendar::now()).is_some() {
        return Ok(());
    }
    let mut all = BTreeMap::new();
    for (name, record) in &host.store.cached().records.volumes {
        let resource = host.drbd.resource(record).await.ok().flatten();
        all.extend(resource.map(|resource| (name.clone(), resource)));
    }
    if !(all.get(name)).is_some_and(|own| may_verify(own, all.values())) {
        return Ok(());
    }
    let state_file = state_file(host, record);
    write(&state_file, State::Scheduled.text())?;
    let result = verify_with_all_peers(host, record).await;
    if read_state(host, record) == Some(State::Scheduled) {
        storage::removed(&state_file, fs::remove_file(&state_file))?;
    }
    result.and_then(|()| record_time())
}

async fn verify_with_all_peers(host: &Host, record: &Record) -> Result<()> {
    let name = record.identity.name.as_str();
    for peer in record.state.copies().filter(|peer| *peer != host.me()) {
        info!(event = "verify", volume = %name, "volume {name}: verifying against {peer}.");
        let peer = (record.identity.module == Module::Drbd9).then_some(peer);
        host.drbd.run(drbd::verify(name, peer)).await?;
        let resource = loop {
            let resource = host.drbd.resource(record).await?;
            if resource.iter().all(|r| r.verifying_with().next().is_none()) {
                break resource;
            }
            sleep(POLL).await;
        };
        if let Some(State::Stopped(stop)) = read_state(host, record) {
            return Err(Error::VerifyStopped(stop));
        }
        if !resource.as_ref().is_some_and(is_in_step) {
            return Err(Error::VerifyInterrupted);
        }
    }
    Ok(())
}

fn must_grow(record: &Record) -> bool {
    mounts::device_size(record.identity.id).is_some_and(|bytes| bytes < record.state.size)
}

/// Whether the operator stopped a verify less than [`OPERATOR_PAUSE`] ago.
fn is_paused(host: &Host, record: &Record) -> bool {
    let modified = fs::metadata(state_file(host, record)).and_then(|file| file.modified());
    let age = modified.ok().and_then(|time| time.elapsed().ok());
    read_state(host, record) == Some(State::Stopped(Stop::Operator))
        && age.is_some_and(|age| age < OPERATOR_PAUSE)
}

fn read_state(host: &Host, record: &Record) -> Option<State> {
    let text = fs::read_to_string(state_file(host, record)).ok()?;
    Some(State::parse(&text))
}

fn write(path: &Path, text: &str) -> Result<()> {
    let written = durable::replace(path, text.as_bytes());
    Ok(written.map_err(|error| storage::Error::io("writing", path, error))?)
}

fn state_file(host: &Host, record: &Record) -> PathBuf {
    let directory = host
        .paths
        .root()
        .join(STATE_DIRECTORY.trim_start_matches('/'));
    directory.join(record.identity.name.as_str())
}

/// The Unix time of the last complete verify, or of the first check for one.
fn time_file(host: &Host, record: &Record) -> PathBuf {
    let directory = host.paths.volumes_kept.with_file_name("verified");
    directory.join(&record.identity.birthmark)
}
