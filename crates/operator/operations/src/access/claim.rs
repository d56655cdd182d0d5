//! A command's claim to the stage: the lock, and the checks that are valid only under it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use hive_access::history;
use hive_access::lock::{EXPIRY, Lock};
use hive_seeds::roster::Roster;

use super::guard::{Effect, Options};
use super::manager::Manager;
use super::stage_lock::{self, Acquired};
use super::{checkout, numbers};
use crate::error::{CommandError, Result};
use crate::phase_context::Context;
use crate::{Phase, known_swarm, output};

/// The claim of the running command, for [`complete`].
static CURRENT: Mutex<Weak<Mutex<Claim>>> = Mutex::new(Weak::new());

pub(super) struct Claim {
    pub manager: Manager,
    pub lock: Lock,
    options: Options,
    effect: Effect,
    /// Whether the command has asked for the lock.
    pub is_wanted: bool,
    /// Whether it has got the lock and passed the checks.
    pub is_complete: bool,
    /// The commit that was applied last.
    pub applied: Option<String>,
}

pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Takes the lock and checks the checkout, if the command has deferred that or began without a swarm.
/// A `phase` that is the whole command has tried already.
pub(crate) fn complete(context: &Context<'_>, phase: Option<Phase>) -> Result<()> {
    let Some(claim) = locked(&CURRENT).upgrade() else {
        return Ok(());
    };
    let mut claim = locked(&claim);
    let has_tried = phase.is_some_and(|phase| phase.name() == claim.lock.holder().command);
    match claim.is_complete || has_tried {
        true => Ok(()),
        false => claim.take(context).map(drop),
    }
}

impl Claim {
    pub fn new(manager: Manager, lock: Lock, options: &Options, effect: Effect) -> Self {
        Self {
            manager,
            lock,
            options: options.clone(),
            effect,
            is_wanted: false,
            is_complete: false,
            applied: None,
        }
    }

    /// Makes it the claim that [`complete`] acts on.
    pub fn share(self) -> Arc<Mutex<Self>> {
        let claim = Arc::new(Mutex::new(self));
        *locked(&CURRENT) = Arc::downgrade(&claim);
        claim
    }

    /// Waits for the lock, and runs the checks.
    pub fn take(&mut self, context: &Context<'_>) -> Result<Acquired> {
        let timeout = Duration::from_secs(self.options.lock_timeout);
        let acquired = stage_lock::acquire(&mut self.manager, &mut self.lock, timeout)?;
        if let Acquired::NoSwarm(error) = &acquired
            && !self.is_wanted
        {
            warn_unlocked(context, error);
        }
        self.is_wanted = !matches!(acquired, Acquired::Inherited);
        if matches!(acquired, Acquired::Held) {
            if self.effect == Effect::Apply {
                self.check_checkout(context)?;
                numbers::adopt(context, &mut self.manager, false)?;
            }
            self.is_complete = true;
        }
        Ok(acquired)
    }

    fn check_checkout(&mut self, context: &Context<'_>) -> Result<()> {
        let checked = self.manager.call(history::read).and_then(|history| {
            let Some(entry) = history.applied else {
                return Ok(());
            };
            self.applied.clone_from(&entry.commit);
            checkout::require(&context.folder.root, &entry)
        });
        if let Err(error) = checked
            && !self.options.allow_stale_checkout
        {
            let had_operators =
                Roster::load(&context.private)?.is_some_and(|roster| !roster.is_empty());
            if had_operators || !context.stage.operators.is_empty() {
                return Err(error.hint("--allow-stale-checkout overrides this check"));
            }
            output::warn(error.text().trim_start_matches("error: ").trim_end());
        }
        Ok(())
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

fn warn_unlocked(context: &Context<'_>, error: &CommandError) {
    if known_swarm::load(&context.private).is_ok_and(|known| known.is_some()) {
        let text = error.text();
        let reason = text.lines().next().unwrap_or_default();
        let reason = reason.trim_start_matches("error: ");
        output::warn(&format!("starting without the stage lock: {reason}"));
    }
}
