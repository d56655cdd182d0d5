//! Replaces the keys of a running stage. `docs/security.md` describes each of them.

mod fleet;
mod listing;
pub mod replaced;
mod steps;
mod swarm;

use std::collections::BTreeSet;

use anyhow::anyhow;
use hive_seeds::roster::Roster;
use hive_seeds::rotation::{self, Key, Rotation};
use hive_site::{Host, Provider};
use hive_system::LockFile;

use super::{host_copy, operators, team};
use crate::context_folder::make_folder;
use crate::error::{CommandError, Result};
use crate::output;
use crate::provisioning::machines;
use crate::repository::kit;
use crate::site::phase_context::Context;
use crate::site::vault::Vault;
use crate::swarm::claim;
use fleet::Fleet;
pub use listing::list;

/// What to replace.
#[derive(Debug, Default)]
pub struct Request {
    /// Keys that hosts get through their seeds.
    pub keys: BTreeSet<Key>,
    /// `secrets.key`.
    pub secrets: bool,
    /// DRBD's shared secret.
    pub drbd: bool,
    /// The swarm's join tokens.
    pub join_tokens: bool,
    /// Short names of hosts to leave out.
    pub without: BTreeSet<String>,
    /// Whether to drop a CA that containers may still use.
    pub finish: bool,
}

/// Whether local VMs run in place of the stage's real hosts, with the same keys.
fn has_stand_ins(context: &Context<'_>) -> bool {
    machines::are_here(&context.private, context.stage)
        && !matches!(context.stage.provider, Provider::Qemu | Provider::Vagrant)
}

/// Starts or continues the rotations.
pub fn rotate(context: &Context<'_>, request: &Request) -> Result<()> {
    resume(context)?;
    replace_and_settle(context, request)
}

/// Takes over what other administrators have rotated and not pushed, and completes half-written steps.
pub(super) fn resume(context: &Context<'_>) -> Result<()> {
    let (private, stage) = (&context.private, context.stage);
    let complete_steps = || {
        let hosts = stage.hosts().iter();
        let hosts = hosts.map(|host| Key::Host(host.short_name().to_owned()));
        for key in hosts.chain([Key::Ca, Key::Seed, Key::Admin]) {
            if let Some(mut rotation) = Rotation::load(private, &key)? {
                rotation.enter(private, stage, rotation.step)?;
            }
        }
        Result::<()>::Ok(())
    };
    if private.path(rotation::DIRECTORY).exists() {
        let _lock = lock(context)?;
        complete_steps()?;
    }
    host_copy::fetch(context)?;
    complete_steps()
}

fn lock(context: &Context<'_>) -> Result<LockFile> {
    let directory = context.private.path(rotation::DIRECTORY);
    make_folder(&directory)?;
    let lock = LockFile::open(directory)?;
    lock.try_lock()
        .map_err(|_| anyhow!("another `hive keys rotate` is running for this stage"))?;
    Ok(lock)
}

/// [`rotate`] after [`resume`].
pub(super) fn replace_and_settle(context: &Context<'_>, request: &Request) -> Result<()> {
    let hosts = replace(context, request)?;
    Roster::settle(&context.private, context.stage)?;
    host_copy::store(context, &hosts)
}

/// Records the operators, so that no new key reaches one who has left.
fn exclude_former_admins(context: &Context<'_>) -> Result<()> {
    let (private, stage) = (&context.private, context.stage);
    if !Roster::next(private, stage, &[])?.is_settled() {
        team::require_staying_admin(context)?;
    }
    operators::accept(context, &[])
}

/// The next off-site copy holds the new keys, so call this before generating any.
fn replace_exposed_recovery_secret(context: &Context<'_>) -> Result<()> {
    let roster = Roster::load(&context.private)?.unwrap_or_default();
    let exposure = roster.exposure(&context.private, context.stage)?;
    match exposure.is_some_and(|exposure| exposure.recovery_secret) {
        true => kit::replace_secret(&context.private),
        false => Ok(()),
    }
}

/// Returns the hosts that took part.
fn replace<'a>(context: &'a Context<'a>, request: &Request) -> Result<Vec<&'a Host>> {
    let (private, stage) = (&context.private, context.stage);
    if !private.path("").exists() {
        return Err(anyhow!("stage {} has no keys yet", stage.name).into());
    }
    let _lock = lock(context)?;
    exclude_former_admins(context)?;
    let mut rotations = Vec::new();
    if !request.keys.is_empty() || request.drbd || request.join_tokens {
        if has_stand_ins(context) {
            let error = anyhow!(
                "local VMs stand in for the hosts of stage {}, which would not get the new keys",
                stage.name
            );
            return Err(CommandError::from(error).hint("stop them with `hive run --stop`"));
        }
        for key in &request.keys {
            rotations.extend(Rotation::load(private, key)?);
        }
        let mut fleet = Fleet::connect(context, &request.without, &request.keys)?;
        claim::before_change(context.global)?;
        replace_exposed_recovery_secret(context)?;
        for key in &request.keys {
            if rotations.iter().all(|rotation| rotation.key != *key) {
                rotations.push(Rotation::start(private, stage, key.clone())?);
            }
        }
        // A host's disk may hold the tokens.
        if request.join_tokens || request.keys.iter().any(|key| matches!(key, Key::Host(_))) {
            swarm::schedule_join_tokens(private)?;
        }
        let waiting = steps::run(&mut fleet, rotations, request.finish)?;
        for host in &request.without {
            if request.keys.contains(&Key::Host(host.clone())) {
                replaced::forget_machine(private, host)?;
            }
        }
        swarm::rotate_join_tokens(&fleet)?;
        if request.drbd {
            swarm::rotate_drbd_secret(&fleet)?;
        }
        rotate_secrets(context, request)?;
        advise(context, request);
        let hosts = Vec::from_iter(fleet.hosts.iter().map(|(host, _)| *host));
        return waiting.map_or(Ok(hosts), Err);
    }
    replace_exposed_recovery_secret(context)?;
    rotate_secrets(context, request).map(|()| Vec::new())
}

fn rotate_secrets(context: &Context<'_>, request: &Request) -> Result<()> {
    if request.secrets {
        let directory = format!("secrets/{}", context.stage.name);
        let count = Vault::rotate(&context.private, context.folder.root.join(&directory))?;
        output::say(&format!(
            "secrets: replaced; commit the {count} re-encrypted files in {directory}. \
             The next deployment restarts the services that have secrets or configs"
        ));
    }
    Ok(())
}

fn advise(context: &Context<'_>, request: &Request) {
    if request.keys.is_empty() {
        return;
    }
    for host in &request.without {
        output::warn(&match request.keys.contains(&Key::Host(host.clone())) {
            true => format!("{host} has its old keys and is refused everywhere; reinstall it"),
            false => format!("{host} has the old keys; run `hive setup-hosts` when it is back"),
        });
    }
    if request.keys.contains(&Key::Seed) || request.keys.contains(&Key::Admin) {
        output::say(
            "Run `hive bake` before you install another host: the baked image has the old public key.",
        );
    }
    if context.stage.operators.is_empty() {
        output::say(&format!(
            "Back up .hive/{}, and give it to the other operators.",
            context.stage.name
        ));
    }
}
