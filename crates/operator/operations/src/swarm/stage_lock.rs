//! Holds the stage lock while a command runs.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use hive_access::lock::{Attempt, EXPIRY, Lock, POLL, RENEWAL};
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::Notify;

use super::claim::{Claim, locked, stopped};
use super::manager::Manager;
use crate::error::{Bug, CommandError, Result};
use crate::{calendar, output};

/// The pause between attempts to reach a swarm that does not exist yet or has no quorum.
const RETRY: Duration = Duration::from_secs(30);
/// How long the first attempt is repeated, since the managers may be electing a leader.
const ELECTION: Duration = Duration::from_secs(5);
/// How soon the [`Keeper`] notices that the machine has woken up.
const TICK: Duration = Duration::from_millis(200);

/// The time since the boot. Unlike [`Instant`], it advances while the machine is suspended.
pub(crate) fn uptime() -> Duration {
    Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default()
}

/// Ends the process at once, so that it writes nothing more.
pub(crate) fn exit(error: CommandError) -> ! {
    error.report();
    std::process::exit(1);
}

/// How [`acquire`] ended.
pub(crate) enum Acquired {
    Held,
    /// This command runs inside the holder, as part of a role or a test.
    Inherited,
    /// The command may be what creates or repairs the swarm.
    NoSwarm(CommandError),
}

/// Waits up to `timeout` for the lock. With `retries`, one error does not mean that there is no swarm.
pub(crate) fn acquire(
    manager: &mut Manager,
    lock: &mut Lock,
    timeout: Duration,
    retries: bool,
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
            Err(_) if retries && start.elapsed() < ELECTION => {}
            Err(error) if other.is_none() => return Ok(Acquired::NoSwarm(error)),
            // The holder may be rebooting the manager.
            Err(_) => {}
        }
        if let Some(text) = other.as_ref().filter(|_| start.elapsed() >= timeout) {
            return Err(CommandError::from(anyhow!("{text}; nothing was changed")).hint(format!(
                "run the command again with a longer --lock-timeout; the lock of a dead process expires after {} s of waiting",
                EXPIRY.as_secs()
            )).hint("an administrator can take it from its holder with --break-lock"));
        }
        thread::sleep(POLL);
    }
}

/// Renews the lock, or tries to take it. Returns the time until the next call.
fn keep(claim: &mut Claim) -> Result<Duration> {
    if claim.lock.is_held() || !claim.is_wanted {
        return claim.renew().map(|_| RENEWAL);
    }
    let (lock, start) = (&mut claim.lock, uptime());
    match claim.manager.call(|engine| lock.attempt(engine)) {
        Ok(Attempt::Held) => {
            claim.renewed = start;
            claim.check_checkout().inspect_err(|_| claim.release())?;
        }
        Ok(Attempt::Active(holder)) => {
            let reason = format!("the swarm is reachable now, and is locked by {holder}");
            return Err(stopped(&reason));
        }
        Ok(_) => {}
        Err(_) => return Ok(RETRY),
    }
    Ok(RENEWAL)
}

/// A thread that renews the lock, or takes it once there is a swarm.
pub(crate) struct Keeper {
    stop: mpsc::Sender<()>,
    cancel: Arc<Notify>,
    thread: JoinHandle<()>,
}

impl Keeper {
    pub fn start(claim: Arc<Mutex<Claim>>) -> Self {
        let (stop, is_stopped) = mpsc::channel();
        let cancel = locked(&claim).manager.cancel.clone();
        let thread = thread::spawn(move || {
            let mut due = uptime() + RENEWAL;
            while is_stopped.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
                if uptime() >= due {
                    let pause = keep(&mut locked(&claim)).unwrap_or_else(|error| exit(error));
                    due = uptime() + pause;
                }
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
