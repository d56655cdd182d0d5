//! Calls for restores and alerts, and the agent's background work.

use std::io::Write;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use hive_inventory::seed::Peer;
use serde::{Deserialize, Serialize};

use super::{Call, client, may_control};
use crate::backup::saving::{coverage, schedule, snapshot};
use crate::backup::snapshots::local::{self, Action, Undo};
use crate::backup::storage::incremental;
use crate::backup::{declared, volume};
use crate::config::Policy;
use crate::error::{Context as _, Result, fail, log};
use crate::host::{Host, is_repository};
use crate::report::Stage;
use crate::{alerts, logs, machine};

const ALERTS_TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(600);
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(5);
const SCHEDULE_INTERVAL: Duration = Duration::from_secs(10);
const SMART_INTERVAL: Duration = Duration::from_secs(1800);
const SURVEY_INTERVAL: Duration = Duration::from_secs(60);
/// Querying all services is costly, so unless their names change it is done once in this many intervals.
const SURVEY_ROUNDS: u32 = 15;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// For the snapshot from before a restore of this volume. The response is an error message or `null`.
    Undo(String, Undo),
    /// The response is an [`alerts::Shared`].
    Alerts,
    /// The response is whether the host can read restic snapshots.
    HasRestic,
    /// For a volume's snapshot with this name. The response is an error message or `null`.
    Snapshot(String, String, Action),
}

impl Operation {
    pub fn serve(&self, host: &Host, out: &mut dyn Write) -> Result {
        let mut respond = |result: Result| {
            let error = result.err().map(|error| error.to_string());
            Ok(writeln!(out, "{}", serde_json::to_string(&error)?)?)
        };
        match self {
            Self::Undo(volume, action) => respond(local::undo(host, volume, *action)),
            Self::Snapshot(volume, id, action) => respond(local::serve(host, volume, id, *action)),
            Self::HasRestic => Ok(writeln!(out, "{}", incremental::has_restic())?),
            Self::Alerts => {
                let shared = serde_json::to_string(&alerts::Shared::load(&host.root))?;
                Ok(writeln!(out, "{shared}")?)
            }
        }
    }
}

/// For an operation whose response is an error message or `null`.
pub fn call(host: &Host, peer: &Peer, operation: Operation) -> Result {
    let response = client::call::<Option<String>>(host, peer, &Call::Operation(operation), TIMEOUT);
    match response
        .context(format_args!("querying hive-agent on {}", peer.host))?
        .0
    {
        None => Ok(()),
        Some(error) => fail!("on {}: {error}", peer.host),
    }
}

pub fn has_restic(host: &Host, peer: &Peer) -> Result<bool> {
    let call = Call::Operation(Operation::HasRestic);
    let response = client::call(host, peer, &call, TIMEOUT);
    Ok(response
        .context(format_args!("querying hive-agent on {}", peer.host))?
        .0)
}

pub fn alerts(host: &Host, peer: &Peer) -> Result<alerts::Shared> {
    let call = Call::Operation(Operation::Alerts);
    Ok(client::call(host, peer, &call, ALERTS_TIMEOUT)?.0)
}

/// Starts the threads that run as long as the agent does.
pub fn start_background(host: &Arc<Host>) {
    let repeat = |interval, mut work: Box<dyn FnMut(&Host) -> Result + Send>| {
        let host = host.clone();
        thread::spawn(move || {
            loop {
                work(&host).unwrap_or_else(log);
                thread::sleep(interval);
            }
        });
    };
    repeat(SNAPSHOT_INTERVAL, Box::new(local::expire));
    repeat(SNAPSHOT_INTERVAL, Box::new(snapshot::remove_unused));
    repeat(SMART_INTERVAL, Box::new(machine::check_disks));
    if host.me.member.is_some() {
        repeat(SURVEY_INTERVAL, Box::new(logs::relay::serve));
    }
    if may_control(&host.me) {
        repeat(SURVEY_INTERVAL, Box::new(alerts::watch));
    }
    if is_repository(&host.me) {
        repeat(SCHEDULE_INTERVAL, Box::new(schedule::tick));
        let (mut round, mut known) = (0, None);
        let survey = move |host: &Host| {
            let stage = Stage::gather(host);
            let services = stage
                .services()
                .map(|all| Vec::from_iter(all.keys().cloned()));
            let settings = (host.stored_config()?, Policy::load(&host.root)?);
            let seen = Some((services, volume::names(&stage), settings));
            round = (round + 1) % SURVEY_ROUNDS;
            if round == 0 || seen != known {
                known = seen;
                let stage = declared::gather(host);
                coverage::refresh(host, &stage)?;
                coverage::update_forecast(host, &stage)?;
            }
            Ok(())
        };
        repeat(SURVEY_INTERVAL, Box::new(survey));
    }
}
