//! One reconcile pass of a volume: lock, read the record, observe, execute one step, and repeat.

use std::time::Duration;

use hive_inventory::volumes::FileSystemReport;
use hive_volumes::Record;
use hive_volumes::backoff::Backoff;
use hive_volumes::decision::{Decision, Input, decide};
use hive_volumes::repair::Action;
use hive_volumes::storage::Group;
use hive_volumes::upkeep::{Next, Seen};
use tokio::time::Instant;
use tracing::{info, warn};

use super::observe::{self, HereOwned};
use super::{recovery, repair, report, role, steps};
use crate::logging::notice;
use crate::volumes::error::Result;
use crate::volumes::host::Host;
use crate::volumes::locks::{Held, locked};

/// Between passes that wait for another host or for the operator.
const WAITING_INTERVAL: Duration = Duration::from_secs(5);
/// More than any sequence of steps needs.
const MAX_STEPS: u32 = 40;

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Outcome {
    /// The volume has no record.
    Removed,
    /// Raft is unavailable, the host is stopping, or the pass has used up its steps.
    Postponed,
    Finished {
        /// The version of the record that was handled.
        version: u64,
        /// The delay until the next pass, or `None` if the volume is reconciled.
        retry: Option<Duration>,
    },
}

/// Reconciles one volume until it has to wait. The record may be as old as `oldest`, unless the lock was held since.
pub(super) async fn run(
    host: &Host,
    name: &str,
    backoff: &mut Backoff,
    oldest: Instant,
) -> Outcome {
    for _ in 0..MAX_STEPS {
        // LVM may hang on another volume's disk. Waiting for it here, without the lock, blocks no mount.
        let listing = match host.store.cached_record(name) {
            Some(record) => host.lvm.backing(&record).await.map(drop),
            None => Ok(()),
        };
        let held = host.lock(name).await;
        if host.is_stopping() {
            return Outcome::Postponed;
        }
        let oldest = oldest.max(held.unchanged_since());
        let record = match host.store.get_since(name, oldest).await {
            Ok(Some(record)) => record,
            Ok(None) => return Outcome::Removed,
            Err(_) => return Outcome::Postponed,
        };
        let version = record.version;
        let finished = |retry| Outcome::Finished { version, retry };
        let observed = observe(host, &record, listing.map_err(Into::into)).await;
        let (group, seen, context) = match observed {
            Ok(observed) => observed,
            Err(error) => {
                let delay = match role::release_if_unused(host, &record).await {
                    Ok(()) => backoff.observation_failed(error),
                    Err(also) => backoff.observation_failed(format_args!("{error}; {also}")),
                };
                let mut status = report::unseen(&record, host.me(), backoff);
                status.trouble = report::hung_disk(host, &record).or(status.trouble);
                report::publish(host, name, status);
                return finished(Some(delay));
            }
        };
        let here = context.borrow();
        if let Some(resource) = &seen.resource
            && host.drbd.history(name, |history| history.meets(resource))
            && let Err(error) = host.drbd.forget_removed_peers(&record).await
        {
            notice!("volume {name}: forgetting removed peers: {error}");
        }
        let findings = recovery::findings(host, &record, &group);
        locked(&host.findings).insert(name.to_owned(), findings);
        let facts = recovery::facts(host, &record, &seen).await;
        let is_identical_to_peer =
            recovery::is_identical_to_peer(host, &record, here.epoch, &seen, &facts).await;
        if !facts.has_failed {
            // The operator may have removed the flag by hand.
            host.checksums.discard(&record.identity.birthmark);
        }
        let input = Input {
            record: &record,
            group: &group,
            seen: &seen,
            here: &here,
            facts: &facts,
            is_stalled: host.drbd.is_stalled(record.identity.id),
            is_identical_to_peer,
            has_deletion_failed: false,
        };
        let Some(next) = recover_or_repair(host, &held, input).await else {
            continue;
        };
        if is_new_error(host, name, &next) && has_changed(host, &record).await {
            continue;
        }
        if !matches!(next, Next::Do(_)) {
            backoff.reset();
        }
        let usage = usage(host, &record, &seen).await;
        let mut status = report::seen(&record, host.me(), &seen, &next, backoff, usage);
        let damage = || host.file_systems.damage(name).map(String::from);
        status.trouble = status.trouble.or_else(damage);
        report::publish(host, name, status);
        let step = match next {
            Next::Do(step) => step,
            Next::Wait(_) | Next::Stuck(_) => return finished(Some(WAITING_INTERVAL)),
            Next::Settled => return finished(None),
        };
        if !backoff.is_retrying(&step) {
            info!("volume {name}: {step}");
        }
        held.says(step.to_string());
        let result = steps::execute(host, &record, &seen, here.file, &step).await;
        if let Err(error) = &result {
            notice!("volume {name}: {step}: {error}");
        }
        let delay = backoff.attempted(&step, result);
        if !delay.is_zero() {
            return finished(Some(delay));
        }
    }
    Outcome::Postponed
}

async fn observe(
    host: &Host,
    record: &Record,
    listing: Result<()>,
) -> Result<(Group, Seen, HereOwned)> {
    listing?;
    let group = host.lvm.group(record).await.unwrap_or_default();
    let seen = observe::full(host, record).await?;
    let context = observe::context(host, record, &seen).await?;
    Ok((group, seen, context))
}

/// Decides, and executes the action if it is a recovery or a repair. Returns `None` after one that succeeded, and
/// otherwise the result of reconciliation or the error that blocks it.
async fn recover_or_repair(host: &Host, held: &Held, mut input: Input<'_>) -> Option<Next> {
    let record = input.record;
    let name = &record.identity.name;
    loop {
        match decide(&input) {
            Decision::Reconcile(next) => return Some(next),
            Decision::Recover(action) => {
                held.says(action.to_string());
                if let Err(error) = recovery::execute(host, record, input.here.file, action).await {
                    return Some(Next::Stuck(format!("{action}: {error}")));
                }
                warn!(event = "recovery", volume = %name, "volume {name}: {action}.");
                return None;
            }
            Decision::Repair(action) => {
                info!("volume {name}: {action}");
                held.says(action.to_string());
                let error = repair::execute(host, record, &action).await.err()?;
                notice!("volume {name}: {action}: {error}");
                if !matches!(action, Action::Delete(_)) {
                    return Some(Next::Stuck(format!("{action}: {error}")));
                }
                input.has_deletion_failed = true;
            }
        }
    }
}

fn is_new_error(host: &Host, name: &str, next: &Next) -> bool {
    let report = host.report.borrow();
    let reported = (report.as_ref()).and_then(|report| report.volumes.get(name)?.trouble.as_ref());
    matches!(next, Next::Stuck(error) if Some(error) != reported)
}

/// DRBD is observed after the record was read, so it may show what a peer has done and recorded since, such as the
/// first data generation. That contradicts the old record, but is no error.
async fn has_changed(host: &Host, record: &Record) -> bool {
    let new = host.store.refresh(record).await;
    new.is_ok_and(|new| new.version != record.version)
}

async fn usage(host: &Host, record: &Record, seen: &Seen) -> Option<FileSystemReport> {
    if seen.mount.is_none() || seen.resource.as_ref()?.suspended {
        return None;
    }
    host.file_systems.usage(&record.identity.name).await
}
