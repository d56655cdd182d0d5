//! What surrounds a command: the shared keys, the stage lock, the check of the checkout, and the entry in the history.

use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use hive_access::history::{Entry, Outcome};
use hive_access::lock::Holder;
use hive_access::operators::Role;

use super::team::Team;
use crate::error::{CommandError, Interrupted, Result};
use crate::invocation::args::Global;
use crate::invocation::dry_run::Network;
use crate::site::phase_context;
use crate::site::phase_context::Context;
use crate::site::site_folder::SiteFolder;
use crate::swarm::claim::{self, Claim};
use crate::swarm::manager::Manager;
use crate::swarm::policy::local_user;
pub use crate::swarm::policy::{Effect, Options};
use crate::swarm::stage_lock::{Acquired, Keeper};
use crate::swarm::{checkout, numbers, single_node};
use crate::workloads::desired::{self, Purpose};
use crate::{Phase, output, ssh_files};

/// What a command needs on a stage with `operators`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Need {
    /// Only the site.
    Nothing,
    /// The stage's public keys and records.
    PublicState,
    /// A login with at least this role.
    Role(Role),
    /// The stage's private keys.
    Keys,
}

/// One run of a subcommand.
pub struct Guard<'a> {
    /// The global options.
    pub global: &'a Global,
    /// The options of the guard.
    pub options: &'a Options,
    /// The subcommand's name, such as `stack deploy`.
    pub command: &'a str,
    /// What it does.
    pub effect: Effect,
    /// What it needs.
    pub need: Need,
    /// Its `-C`, `-D` and `-l`, if it is a phase.
    pub phase_options: phase_context::Options,
}

impl Guard<'_> {
    /// Runs the command. The options that `work` gets have its claim to the stage.
    pub fn run(&self, work: impl FnOnce(&Global) -> Result<ExitCode>) -> Result<ExitCode> {
        let team = Team::open(self.global, self.need, self.effect == Effect::Apply)?;
        let operator = team.as_ref().and_then(Team::operator);
        // A deployer's host takes the lock and writes the history.
        let is_restricted = team.as_ref().is_some_and(Team::is_restricted);
        if is_restricted && self.options.break_lock {
            return Err(
                anyhow::anyhow!("permission denied: --break-lock needs the role admin").into(),
            );
        }
        let result = match self.effect == Effect::Unlocked || is_restricted {
            true => work(self.global),
            false => self.locked(&operator.map_or_else(local_user, str::to_owned), work),
        };
        let has_failed = outcome(&result) != Outcome::Succeeded;
        let Some(Err(error)) = team.map(|team| team.finish(has_failed)) else {
            return result;
        };
        let error = error
            .about("updating the committed keys")
            .hint("after fixing this, run `hive operators sync`");
        if let Err(first) = result {
            first.report();
        }
        Err(error)
    }

    fn locked(
        &self,
        operator: &str,
        work: impl FnOnce(&Global) -> Result<ExitCode>,
    ) -> Result<ExitCode> {
        let Ok((folder, _)) = SiteFolder::open_dry(self.global, Network::Online) else {
            // The command reports the error in its own way.
            return work(self.global);
        };
        let Ok(context) = Context::outside_phase(self.global, &folder) else {
            return work(self.global);
        };
        let mut manager = Manager::new(&context.private, context.stage)?;
        let has_hosts = !ssh_files::hosts(&context.private)?.is_empty();
        if has_hosts {
            self.validate(&folder)?;
        } else {
            single_node::forget(&context);
        }
        if self.effect == Effect::Preview {
            if has_hosts {
                numbers::adopt(&context, &mut manager, true)?;
                single_node::observe(&context, &mut manager, true)?;
            }
            drop(manager);
            return work(self.global);
        }
        let holder = Holder::new(operator, self.command, checkout::commit(&folder.root));
        let mut claim = Claim::new(&context, manager, holder, self.options, self.effect);
        if self.effect == Effect::Recovery {
            return recorded(self.global, claim, work);
        }
        if self.effect != Effect::DeferredChange
            && let Acquired::Inherited = claim.take(&context).inspect_err(|_| claim.release())?
        {
            return work(self.global);
        }
        if self.effect == Effect::Shutdown {
            claim.release();
            drop(claim);
            return work(self.global);
        }
        let claim = Arc::new(Mutex::new(claim));
        let keeper = Keeper::start(claim.clone());
        let result = work(&self.global.with(claim.clone()));
        keeper.stop(&claim)?;
        let mut claim = claim::locked(&claim);
        // A command that has lost the lock may have overwritten the work of the next holder.
        let result = result.and_then(|code| claim.renew().map(|_| code));
        let entry = claim.entry(outcome(&result));
        if self.effect == Effect::Apply && claim.is_complete && !entry.changes.is_empty() {
            // Confirms the numbers that were deployed. After an error, the next command does.
            drop(numbers::adopt(&context, &mut claim.manager, false));
        }
        self.record(&mut claim, &entry);
        claim.release();
        result
    }

    /// Reports mistakes in the services before connecting to a host or waiting for the lock.
    fn validate(&self, folder: &SiteFolder) -> Result<()> {
        use Phase::{BuildNetworks, BuildVolumes, DeployServices};
        let Ok(phase @ (BuildVolumes | BuildNetworks | DeployServices)) =
            Phase::named(self.command)
        else {
            return Ok(());
        };
        let context = Context::for_phase(self.global, folder, phase, self.phase_options.clone())?;
        let (reading, evaluation, registry) = desired::reading(&context, Purpose::Look)?;
        if phase == DeployServices && !context.options.destroy {
            let wanted =
                desired::convert(&context, reading, &evaluation, &registry, Purpose::Look)?;
            desired::limited(&context, "service", wanted.services.services.keys())?;
        }
        Ok(())
    }

    fn record(&self, claim: &mut Claim, entry: &Entry) {
        let is_locked = claim.lock.is_held();
        let has_effect = entry.outcome == Outcome::Succeeded || !entry.changes.is_empty();
        // An `apply` that was declined or found nothing new would crowd out the other entries.
        let is_idle = self.command == "apply"
            && entry.changes.is_empty()
            && (!has_effect || claim.is_applied);
        if is_idle || !(is_locked || entry.outcome == Outcome::Succeeded) {
            return;
        }
        let applied = match has_effect {
            true => claim.record_applied(),
            false => Ok(()),
        };
        if let Err(error) = applied.and(claim.append(entry))
            && is_locked
        {
            warn_unrecorded(&error);
        }
    }
}

/// Runs a command without the lock, and adds it to the history if it has noted a change.
fn recorded(
    global: &Global,
    claim: Claim,
    work: impl FnOnce(&Global) -> Result<ExitCode>,
) -> Result<ExitCode> {
    let claim = Arc::new(Mutex::new(claim));
    let result = work(&global.with(claim.clone()));
    let mut claim = claim::locked(&claim);
    let entry = claim.entry(outcome(&result));
    if !entry.changes.is_empty()
        && let Err(error) = claim.append(&entry)
    {
        warn_unrecorded(&error);
    }
    result
}

fn warn_unrecorded(error: &CommandError) {
    output::warn(&format!(
        "this command is missing from `hive history`: {}",
        error.last_cause()
    ));
}

fn outcome(result: &Result<ExitCode>) -> Outcome {
    match result {
        Ok(code) if *code == ExitCode::SUCCESS => Outcome::Succeeded,
        Err(error) if error.downcast_ref::<Interrupted>().is_some() => Outcome::Unfinished,
        _ => Outcome::Failed,
    }
}
