//! Holds the stage lock while a command runs.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use hive_access::lock::{Attempt, EXPIRY, Lock, POLL, RENEWAL};
use tokio::sync::Notify;

use super::claim::{Claim, locked};
use super::manager::Manager;
use crate::error::{Bug, CommandError, Result};
use crate::{calendar, output};

/// The pause between attempts to reach a swarm that does not exist yet or has no quorum.
const RETRY: Duration = Duration::from_secs(30);

/// How [`acquire`] ended.
pub(super) enum Acquired {
    Held,
    /// This command runs inside the holder, as part of a role or a test.
    Inherited,
    /// The command may be what creates or repairs the swarm.
    NoSwarm(CommandError),
}

/// Waits up to `timeout` for the lock.
pub(super) fn acquire(
    manager: &mut Manager,
    lock: &mut Lock,
    timeout: Duration,
) -> Result<Acquired> {
    let (start, mut other) = (Instant::now(), None);
    loop {
        match manager.call(|engine| lock.attempt(engine)) {
            Ok(Attempt::Held) => return Ok(Acquired::Held),
            Ok(Attempt::Inherited) => return Ok(Acquired::Inherited),
            Ok(Attempt::Lost) => {
                return Err(anyhow!("the stage lock was removed; run the command again").into());
            }
            Ok(Attempt::Taken(holder) | Attempt::Active(holder)) => {
                let since = calendar::utc(holder.time.cast_signed()).strftime("%F %T UTC");
                let text = format!("the stage is locked by {holder} since {since}");
                if other.as_ref() != Some(&text) && !timeout.is_zero() {
                    output::say(&format!("{text}; waiting"));
                }
                other = Some(text);
            }
            Err(error) if other.is_none() => return Ok(Acquired::NoSwarm(error)),
            // The holder may be rebooting the manager.
            Err(_) => {}
        }
        if let Some(text) = other.as_ref().filter(|_| start.elapsed() >= timeout) {
            return Err(CommandError::from(anyhow!("{text}; nothing was changed")).hint(format!(
                "run the command again with a longer --lock-timeout; the lock of a dead process expires after {} s of waiting",
                EXPIRY.as_secs()
            )));
        }
        thread::sleep(POLL);
    }
}

/// A thread that renews the lock, or takes it once there is a swarm.
pub(super) struct Keeper {
    stop: mpsc::Sender<()>,
    cancel: Arc<Notify>,
    thread: JoinHandle<()>,
}

impl Keeper {
    pub fn start(claim: Arc<Mutex<Claim>>) -> Self {
        let (stop, stopped) = mpsc::channel();
        let cancel = locked(&claim).manager.cancel.clone();
        let thread = thread::spawn(move || {
            let mut failed_at = Instant::now();
            while stopped.recv_timeout(RENEWAL) == Err(RecvTimeoutError::Timeout) {
                let Claim {
                    manager,
                    lock,
                    is_wanted,
                    ..
                } = &mut *locked(&claim);
                if !lock.is_held() && (!*is_wanted || failed_at.elapsed() < RETRY) {
                    continue;
                }
                let reason = match manager.call(|engine| lock.attempt(engine)) {
                    Ok(Attempt::Lost) => {
                        "the stage lock expired, and another command took it".to_owned()
                    }
                    Ok(Attempt::Active(holder)) => {
                        format!("the swarm is reachable now, and is locked by {holder}")
                    }
                    Ok(_) => continue,
                    Err(_) => {
                        failed_at = Instant::now();
                        continue;
                    }
                };
                // Every command that takes the lock can be resumed after a kill.
                CommandError::from(anyhow!(reason))
                    .hint("run the command again to finish")
                    .report();
                std::process::exit(1);
            }
        });
        Self {
            stop,
            cancel,
            thread,
        }
    }

    pub fn stop(self, claim: &Mutex<Claim>) -> Result<()> {
        drop(self.stop);
        self.cancel.notify_one();
        let panicked = |_| Bug("renewing the stage lock panicked".into());
        self.thread.join().map_err(panicked)?;
        locked(claim).manager.cancel = Arc::default();
        Ok(())
    }
}
