//! One reconcile pass of a volume: lock, read the record, observe, execute one step, and repeat.

use std::time::Duration;

use hive_inventory::volumes::FileSystemReport;
use hive_volumes::backoff::Backoff;
use hive_volumes::repair::{self as decided, Action};
use hive_volumes::upkeep::{self, Next, Seen};
use hive_volumes::{Module, Record};
use tokio::time::{Instant, timeout};

use super::observe::{self, HereOwned};
use super::{repair, report, role, steps};
use crate::volumes::error::Result;
use crate::volumes::failover::reboot;
use crate::volumes::host::Host;
use crate::volumes::locks::Held;

/// Between passes that wait for another host or for the operator.
const WAITING_INTERVAL: Duration = Duration::from_secs(5);
/// More than any sequence of steps needs.
const MAX_STEPS: u32 = 40;
/// Between checks for a takeover while the lock is held elsewhere.
const LOCK_POLL: Duration = Duration::from_secs(5);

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

/// The record may be as old as `oldest`, unless the lock was held since.
pub(super) async fn run(
    host: &Host,
    name: &str,
    backoff: &mut Backoff,
    oldest: Instant,
) -> Outcome {
    for _ in 0..MAX_STEPS {
        let held = lock(host, name).await;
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
        let (seen, context) = match observe_or_reboot(host, &record).await {
            Ok(observed) => observed,
            Err(error) => {
                let delay = match role::release_if_unused(host, &record).await {
                    Ok(()) => backoff.observation_failed(error),
                    Err(also) => backoff.observation_failed(format_args!("{error}; {also}")),
                };
                report::publish(host, name, report::unseen(&record, host.me(), backoff));
                return finished(Some(delay));
            }
        };
        let here = context.borrow();
        if let Some(resource) = &seen.resource
            && host.drbd.history(name, |history| history.meets(resource))
            && let Err(error) = host.drbd.forget_removed_peers(&record).await
        {
            eprintln!("<5>hived: volume {name}: forgetting removed peers: {error}");
        }
        let overriding = match repair::next(host, &record, &here, &seen).await {
            None => None,
            Some(decided::Next::Instead(next)) => Some(next),
            Some(decided::Next::Do(action)) => {
                eprintln!("<6>hived: volume {name}: {action}");
                held.says(action.to_string());
                let Err(error) = repair::execute(host, &record, &action).await else {
                    continue;
                };
                eprintln!("<5>hived: volume {name}: {action}: {error}");
                let is_blocking = !matches!(action, Action::Delete(_));
                is_blocking.then(|| Next::Stuck(format!("{action}: {error}")))
            }
        };
        let next = overriding.unwrap_or_else(|| upkeep::next(&record, &here, &seen));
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
            eprintln!("<6>hived: volume {name}: {step}");
        }
        held.says(step.to_string());
        let result = steps::execute(host, &record, &seen, here.file, &step).await;
        if let Err(error) = &result {
            eprintln!("<5>hived: volume {name}: {step}: {error}");
        }
        let delay = backoff.attempted(&step, result);
        if !delay.is_zero() {
            return finished(Some(delay));
        }
    }
    Outcome::Postponed
}

/// Waits for the lock. Its holder may be blocked on suspended I/O for good, so this keeps checking for a takeover.
async fn lock(host: &Host, name: &str) -> Held {
    loop {
        if let Ok(held) = timeout(LOCK_POLL, host.lock(name)).await {
            return held;
        }
        let record = host.store.get(name).await.ok().flatten();
        if let Some(record) = record.filter(|record| record.identity.module == Module::Drbd84) {
            // The pass reports the same errors.
            let _ = observe_or_reboot(host, &record).await;
        }
    }
}

async fn observe_or_reboot(host: &Host, record: &Record) -> Result<(Seen, HereOwned)> {
    let seen = observe::full(host, record).await?;
    let context = observe::context(host, record, &seen).await?;
    if upkeep::must_restart(record, &context.borrow(), &seen) {
        reboot::after_takeover(host, record).await;
    }
    Ok((seen, context))
}

async fn usage(host: &Host, record: &Record, seen: &Seen) -> Option<FileSystemReport> {
    if seen.mount.is_none() || seen.resource.as_ref()?.suspended {
        return None;
    }
    host.file_systems.usage(&record.identity.name).await
}
