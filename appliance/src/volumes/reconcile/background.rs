//! Pauses surplus resyncs and starts scheduled verifies, as [`hive_volumes::health::background`] decides.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hive_system::drbd;
use hive_volumes::health::background::{is_in_step, is_verify_due, may_verify, paused_resyncs};
use hive_volumes::seen::Connection;
use hive_volumes::{Birth, Module, Record};
use tokio::time::{Instant, sleep};

use crate::volumes::drbd::read_proc;
use crate::volumes::error::Result;
use crate::volumes::host::Host;
use crate::volumes::storage::Error;
use crate::{calendar, durable};

const RESYNC_INTERVAL: Duration = Duration::from_secs(3);
const VERIFY_INTERVAL: Duration = Duration::from_secs(60);
const VERIFY_POLL: Duration = Duration::from_secs(5);
/// Before a verify that failed or was interrupted is started again.
const VERIFY_RETRY: Duration = Duration::from_secs(3600);

/// Runs until the process exits.
pub async fn limit_resyncs(host: Arc<Host>) {
    loop {
        sleep(RESYNC_INTERVAL).await;
        let Ok(status) = read_proc() else { continue };
        let paused = paused_resyncs(&status.resources);
        for (name, record) in &host.store.cached().records.volumes {
            let (minor, is_pair) = (record.identity.id, record.identity.module == Module::Drbd84);
            let is_paused = status.activities.get(&minor).map(|a| a.is_paused);
            let command = match (is_paused.filter(|_| is_pair), paused.contains(&minor)) {
                (Some(false), true) => drbd::pause_sync(name),
                (Some(true), false) => drbd::resume_sync(name),
                _ => continue,
            };
            if let Err(error) = host.drbd.run(command).await {
                eprintln!("<5>hived: volume {name}: {error}");
            }
        }
    }
}

/// Runs until the process exits. The first host of a volume verifies it.
pub async fn verify(host: Arc<Host>) {
    let mut attempts: BTreeMap<String, Instant> = BTreeMap::new();
    loop {
        sleep(VERIFY_INTERVAL).await;
        attempts.retain(|_, start| start.elapsed() < VERIFY_RETRY);
        for (name, record) in &host.store.cached().records.volumes {
            let state = &record.state;
            let is_ours = state.copies().next() == Some(host.me()) && state.copies().count() > 1;
            if is_ours
                && state.birth == Birth::Formatted
                && !attempts.contains_key(name)
                && let Err(error) = verify_if_due(&host, record).await
            {
                eprintln!("<5>hived: volume {name}: scheduled verify: {error}");
                attempts.insert(name.clone(), Instant::now());
            }
        }
    }
}

async fn verify_if_due(host: &Host, record: &Record) -> Result<()> {
    let (identity, name) = (&record.identity, record.identity.name.as_str());
    let path = time_file(host, record);
    let record_time = || {
        let written = durable::replace(&path, calendar::now().to_string().as_bytes());
        written.map_err(|error| Error::io("writing", &path, error))
    };
    let last = fs::read_to_string(&path).ok();
    let last = last.and_then(|text| text.trim().parse().ok());
    // A time in the future would postpone verifies for as long as the clock was wrong.
    let Some(last) = last.filter(|last| *last <= calendar::now()) else {
        return Ok(record_time()?);
    };
    if !is_verify_due(identity.id, last, calendar::now()) {
        return Ok(());
    }
    let mut all = BTreeMap::new();
    for (name, record) in &host.store.cached().records.volumes {
        let resource = host.drbd.resource(record).await.ok().flatten();
        all.extend(resource.map(|resource| (name.clone(), resource)));
    }
    if !all
        .get(name)
        .is_some_and(|own| may_verify(own, all.values()))
    {
        return Ok(());
    }
    for peer in record.state.copies().filter(|peer| *peer != host.me()) {
        eprintln!("<6>hived: volume {name}: verifying against {peer}. EVENT=verify VOLUME={name}");
        let peer = (identity.module == Module::Drbd9).then_some(peer);
        host.drbd.run(drbd::verify(name, peer)).await?;
        let resource = loop {
            let resource = host.drbd.resource(record).await?;
            let mut peers = resource.iter().flat_map(|resource| resource.peers.values());
            if !peers.any(|peer| peer.connection == Connection::Verifying) {
                break resource;
            }
            sleep(VERIFY_POLL).await;
        };
        if !resource.as_ref().is_some_and(is_in_step) {
            return Err(crate::volumes::error::Error::VerifyInterrupted);
        }
    }
    Ok(record_time()?)
}

/// The Unix time of the last complete verify, or of the first check for one.
fn time_file(host: &Host, record: &Record) -> PathBuf {
    let directory = host.paths.volumes_kept.with_file_name("verified");
    directory.join(&record.identity.birthmark)
}
