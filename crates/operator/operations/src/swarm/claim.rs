//! A command's claim to the stage: the lock, and the checks that are valid only under it.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use anyhow::anyhow;
use hive_access::history::{self, Entry, Outcome};
use hive_access::lock::{Attempt, EXPIRY, Holder, Lock, RENEWAL};
use hive_seeds::roster::Roster;

use super::edits::Edits;
use super::manager::Manager;
use super::stage_lock::{self, Acquired, uptime};
use super::{checkout, numbers, single_node};
use crate::error::{Bug, CommandError, Result};
use crate::invocation::args::Global;
use crate::site::phase_context::Context;
use crate::swarm::policy::{Effect, Options, local_user};
use crate::{known_swarm, output};

/// A command's claim, as [`Global::grants`] has it.
pub(crate) type Shared = Arc<Mutex<Claim>>;

pub(crate) struct Claim {
    pub manager: Manager,
    pub lock: Lock,
    options: Options,
    effect: Effect,
    root: PathBuf,
    /// Whether an outdated checkout is an error rather than a warning.
    has_operators: bool,
    /// Whether tracked files had uncommitted changes when the command began.
    is_dirty: bool,
    /// The checkout's uncommitted edits when the command began.
    edits: Option<Edits>,
    /// The [`uptime`] just before the last renewal.
    pub renewed: Duration,
    /// Whether the command has asked for the lock.
    pub is_wanted: bool,
    /// Whether it has got the lock and passed the checks.
    pub is_complete: bool,
    /// Whether the history names this checkout's commit and edits as applied.
    pub is_applied: bool,
    /// What the command has changed, for the history.
    changes: Vec<String>,
}

pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs `work` on the command's claim, if it has one.
fn with_claim(global: &Global, work: impl FnOnce(&mut Claim) -> Result<()> + Send) -> Result<()> {
    let Some(claim) = global.grants.get::<Shared>() else {
        return Ok(());
    };
    // The manager has a runtime of its own, which cannot run on the thread of the caller's.
    let result = thread::scope(|scope| scope.spawn(|| work(&mut locked(claim))).join());
    result.map_err(|_| Bug("checking the stage lock panicked".into()))?
}

/// Takes the lock and checks the checkout, if the command has deferred that or began without a swarm. Otherwise it
/// fails if the lock has been lost.
pub(crate) fn complete(context: &Context<'_>) -> Result<()> {
    let Some(claim) = context.global.grants.get::<Shared>() else {
        return Ok(());
    };
    let mut claim = locked(claim);
    match claim.is_complete {
        true => claim.require_held(),
        false => claim.take(context).map(drop),
    }
}

/// Fails if another command has taken the lock. For work that may have to repair the swarm first.
pub(crate) fn require_not_lost(global: &Global) -> Result<()> {
    with_claim(global, |claim| claim.renew().map(drop))
}

/// Call after a confirmation, and before changing the stage. Fails unless the command still has the lock, and records
/// its checkout as applied, since it may be killed before its end.
pub(crate) fn before_change(global: &Global) -> Result<()> {
    with_claim(global, |claim| {
        claim.require_held()?;
        // The command tries again at its end, and warns then.
        drop(claim.record_applied());
        Ok(())
    })
}

/// Call between the steps of a change. Exits if the process was suspended meanwhile, and has lost the lock.
pub(crate) fn before_step(global: &Global) {
    let result = with_claim(global, |claim| {
        match uptime() - claim.renewed > RENEWAL * 2 {
            true => claim.require_held(),
            false => Ok(()),
        }
    });
    result.unwrap_or_else(|error| stage_lock::exit(error));
}

/// Runs brief `work` under the stage lock. If the command does not have that, it is taken as `command`, without waiting.
pub(crate) fn try_locked<T>(
    global: &Global,
    manager: &mut Manager,
    command: &str,
    work: impl FnOnce(&mut Manager) -> Result<T>,
) -> Result<T> {
    let claim = global.grants.get::<Shared>();
    if claim.is_some_and(|claim| locked(claim).lock.is_held()) {
        return work(manager);
    }
    let mut lock = Lock::new(Holder::new(&local_user(), command, None));
    let attempt = manager.call(|engine| lock.attempt(engine))?;
    if !matches!(attempt, Attempt::Held | Attempt::Inherited) {
        return Err(anyhow!("another command has the stage lock").into());
    }
    let result = work(manager);
    // Otherwise it expires.
    drop(manager.call(|engine| lock.release(engine)));
    result
}

/// Adds a line to the command's entry in the history.
pub(super) fn note(global: &Global, change: String) {
    if let Some(claim) = global.grants.get::<Shared>() {
        locked(claim).changes.push(change);
    }
}

/// Adds a recovery to the history as unfinished.
pub(crate) fn announce(global: &Global) {
    // The command tries again at its end, and warns then.
    drop(with_claim(global, |claim| match claim.effect {
        Effect::Recovery => claim.append(&claim.entry(Outcome::Unfinished)),
        _ => Ok(()),
    }));
}

impl Claim {
    pub fn new(
        context: &Context<'_>,
        manager: Manager,
        holder: Holder,
        options: &Options,
        effect: Effect,
    ) -> Self {
        let (root, lock) = (context.folder.root.clone(), Lock::new(holder));
        let roster = Roster::load(&context.private);
        let had_operators = !roster.is_ok_and(|roster| roster.is_none_or(|all| all.is_empty()));
        Self {
            manager,
            lock: match options.break_lock {
                true => lock.breaking(),
                false => lock,
            },
            options: options.clone(),
            effect,
            has_operators: had_operators || !context.stage.operators.is_empty(),
            edits: (effect == Effect::Apply)
                .then(|| Edits::of(&root))
                .flatten(),
            is_dirty: checkout::is_dirty(&root),
            root,
            renewed: uptime(),
            is_wanted: false,
            is_complete: false,
            is_applied: false,
            changes: Vec::new(),
        }
    }

    /// Waits for the lock, and runs the checks.
    pub fn take(&mut self, context: &Context<'_>) -> Result<Acquired> {
        let timeout = Duration::from_secs(self.options.lock_timeout);
        let has_swarm = known_swarm::load(&context.private).is_ok_and(|known| known.is_some());
        let retries = has_swarm && !self.is_wanted;
        let acquired = stage_lock::acquire(&mut self.manager, &mut self.lock, timeout, retries)?;
        if let Acquired::NoSwarm(error) = &acquired
            && retries
        {
            let text = error.text();
            let reason = text.lines().next().unwrap_or_default();
            let reason = reason.trim_start_matches("error: ");
            output::warn(&format!("starting without the stage lock: {reason}"));
        }
        self.is_wanted = !matches!(acquired, Acquired::Inherited);
        if matches!(acquired, Acquired::Held) {
            self.renewed = uptime();
            self.check_checkout()?;
            if self.effect == Effect::Apply {
                numbers::adopt(context, &mut self.manager, false)?;
                single_node::observe(context, &mut self.manager, false)?;
            }
            self.is_complete = true;
        }
        Ok(acquired)
    }

    /// Renews the lock if the command has it. Fails if it is lost, and returns false if no manager responds.
    pub fn renew(&mut self) -> Result<bool> {
        let (lock, start) = (&mut self.lock, uptime());
        if !lock.is_held() {
            return Ok(true);
        }
        match self.manager.call(|engine| lock.attempt(engine)) {
            Ok(Attempt::Held) => {
                self.renewed = start;
                Ok(true)
            }
            Ok(_) => {
                self.is_complete = false;
                Err(stopped(
                    "the stage lock expired, or another command took it",
                ))
            }
            Err(_) => Ok(false),
        }
    }

    fn require_held(&mut self) -> Result<()> {
        match self.renew()? || uptime() - self.renewed < EXPIRY {
            true => Ok(()),
            false => Err(stopped(&format!(
                "the stage lock could not be renewed for {} s, so another command may have it",
                EXPIRY.as_secs()
            ))),
        }
    }

    /// Compares the checkout with what was applied last, if the command applies the site.
    pub fn check_checkout(&mut self) -> Result<()> {
        if self.effect != Effect::Apply {
            return Ok(());
        }
        let last = self
            .manager
            .call(|engine| match history::read(engine)?.applied {
                Some(entry) if entry.dirty => {
                    Ok(Some((history::applied_edits(engine, &entry)?, entry)))
                }
                applied => Ok(applied.map(|entry| (None, entry))),
            });
        let checked = last.and_then(|last| {
            let Some((edits, entry)) = last else {
                self.is_applied = self.lock.holder().commit.is_none();
                return Ok(());
            };
            self.is_applied = entry.commit == self.lock.holder().commit
                && entry.dirty == self.edits.is_some()
                && edits == self.edits;
            checkout::require(&self.root, &entry, edits.as_ref())
        });
        if let Err(error) = checked
            && !self.options.allow_stale_checkout
        {
            if self.has_operators {
                return Err(error.hint("--allow-stale-checkout overrides this check"));
            }
            output::warn(error.text().trim_start_matches("error: ").trim_end());
        }
        Ok(())
    }

    /// Makes the checkout the one that later ones have to contain. One that was not checked may be older than that.
    pub fn record_applied(&mut self) -> Result<()> {
        let entry = Entry::new(self.lock.holder(), Outcome::Unfinished);
        if self.effect == Effect::Apply
            && self.is_complete
            && !self.is_applied
            && entry.commit.is_some()
        {
            let edits = self.edits.as_ref();
            self.manager
                .call(|engine| history::set_applied(engine, &entry, edits))?;
            self.is_applied = true;
        }
        Ok(())
    }

    /// The command's entry for the history.
    pub fn entry(&self, outcome: Outcome) -> Entry {
        let mut entry = Entry::new(self.lock.holder(), outcome);
        (entry.dirty, entry.changes) = (self.is_dirty, self.changes.clone());
        entry
    }

    pub fn append(&mut self, entry: &Entry) -> Result<()> {
        self.manager
            .call(|engine| history::append(engine, entry, false))
    }

    pub fn release(&mut self) {
        let lock = &mut self.lock;
        if lock.is_held() && self.manager.call(|engine| lock.release(engine)).is_err() {
            output::warn(&format!(
                "the stage lock could not be released; it delays the next command by up to {} s",
                EXPIRY.as_secs()
            ));
        }
    }
}

/// Every command that takes the lock can be resumed.
pub(crate) fn stopped(reason: &str) -> CommandError {
    CommandError::from(anyhow!("{reason}")).hint("run the command again to finish")
}
