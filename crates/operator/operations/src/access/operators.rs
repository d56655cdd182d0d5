//! `hive operators sync`: makes the hosts and the committed keys follow `operators`.

use anyhow::anyhow;
use hive_access::gate;
use hive_access::key_list::List;
use hive_access::operators::{Operator, Role, can_decrypt};
use hive_seeds::first_keys;
use hive_seeds::roster::Roster;
use hive_seeds::rotation::{self, Key, key_data};
use hive_site::Host;
use hive_upgrade::client::in_parallel;

use super::delivery;
use super::team;
use crate::access::keys;
use crate::error::{CommandError, Result, Usage};
use crate::hosts::upgrade;
use crate::site::phase_context::Context;
use crate::swarm::{claim, history};
use crate::{known_swarm, output, repository, ssh_files};

/// What a former administrator may know, and hive cannot replace.
const NOT_ROTATED: &str = "\
  - the values of the services' secrets, and passwords that roles and lookups stored in the stage directory
  - the registry and Zabbix passwords
  - the restic, storage, proxy, vault and cloud credentials, and a Secure Boot key
  - the swarm's CA: run `hive docker swarm ca --rotate`
  - the keys in install media and in the baked image: run `hive apply --upgrade`, and write the media again
  - open ssh sessions, and whatever root may have left on the hosts";

/// The options of `hive operators sync`.
#[derive(Debug, Default, clap::Args)]
#[group(id = "sync")]
#[non_exhaustive]
pub struct Options {
    /// Rotate keys without these hosts, separated by commas; a later run updates them
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    without: Vec<String>,
    /// Drop the old CA even if containers may still use it
    #[arg(long)]
    finish: bool,
    /// Give these operators back access that was taken from them, separated by commas
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    readmit: Vec<String>,
    /// Keep the keys from before the stage had operators, because only its administrators have copies
    #[arg(long, conflicts_with_all = ["without", "finish"])]
    no_rotate: bool,
}

/// Delivers the operators' keys, and rotates what others than the administrators may know.
/// `without` and `finish` are those of a [`keys::Request`].
pub fn sync(context: &Context<'_>, without: &[String], finish: bool) -> Result<()> {
    let options = Options {
        without: without.to_vec(),
        finish,
        ..Options::default()
    };
    sync_with(context, &options)
}

/// [`sync`] with all options.
pub fn sync_with(context: &Context<'_>, options: &Options) -> Result<()> {
    let (private, stage) = (&context.private, context.stage);
    let mut request = keys::Request {
        finish: options.finish,
        ..keys::Request::default()
    };
    for name in &options.without {
        let host = stage
            .host(name.trim())
            .ok_or_else(|| Usage(format!("stage {} has no host `{name}`", stage.name)))?;
        request.without.insert(host.short_name().to_owned());
    }
    if first_keys::are_missing(private) {
        let error = anyhow!("this checkout has no keys of stage {}", stage.name);
        return Err(CommandError::from(error).hint(
            "run the command where the stage directory is; `hive apply` creates a new stage",
        ));
    }
    if stage.operators.is_empty() && Roster::load(private)?.is_none() {
        let error = anyhow!("stage {} has no `operators`", stage.name);
        return Err(CommandError::from(error)
            .hint("list them in the stage's definition; see docs/guide/operate/teams.md"));
    }
    claim::complete(context)?;
    keys::resume(context)?;
    let readmitted = Vec::from_iter(options.readmit.iter().map(|name| name.trim().to_owned()));
    let next = Roster::next(private, stage, &readmitted)?;
    if options.no_rotate && !next.former_admins().is_empty() {
        let names = next.former_admins().join(", ");
        let error = Usage(format!("--no-rotate would leave root access to {names}"));
        return Err(CommandError::from(error).hint("run the command without it"));
    } else if !options.no_rotate && !next.is_settled() {
        team::require_staying_admin(context)?;
    }
    accept(context, &readmitted)?;
    if options.no_rotate {
        Roster::declare_unshared(private)?;
    }
    let roster = Roster::load(private)?.unwrap_or_default();
    let (reached, missed) = delivery::deliver_seeds(context)?;
    if reached.is_empty() && known_swarm::load(private)?.is_some() {
        let error = anyhow!("no host was updated, so nobody has gained or lost access yet");
        return Err(CommandError::from(error)
            .hint("check the hosts with `hive status`, then run the command again"));
    }
    for host in missed {
        output::warn(&format!(
            "{} was not updated; when it returns, it drops removed keys by itself, and `hive operators sync` adds new ones",
            host.name
        ));
    }
    let problems = in_parallel(&reached, |host| inspect(context, host, &roster)).concat();
    if !roster.is_settled() {
        rotate(context, &roster, request)?;
    }
    if let Some(warning) = single_key(&stage.operators) {
        output::warn(&warning);
    }
    match [problems, Vec::from_iter(problem(context)?)].concat() {
        problems if problems.is_empty() => Ok(()),
        problems => Err(anyhow!(problems.join("\n"))
            .context("the hosts do not follow `operators` completely")
            .into()),
    }
}

/// Records the inventory's operators, unless an administrator is removing themselves or the hosts have a newer list.
pub(crate) fn accept(context: &Context<'_>, readmitted: &[String]) -> Result<()> {
    let (private, stage) = (&context.private, context.stage);
    let old = Roster::load(private)?;
    if let Some(old) = old
        .as_ref()
        .filter(|old| old.operators() != stage.operators)
    {
        Roster::next(private, stage, readmitted)?;
        if old.loses_admin(stage) {
            team::require_staying_admin(context)?;
        }
        require_current_revision(context)?;
    }
    Roster::accept_readmitting(private, stage, readmitted)?;
    let old = old.unwrap_or_default();
    for change in super::operator_changes::between(old.operators(), &stage.operators) {
        history::note(
            context.global,
            format!("operator {}: {}", change.name, change.details.join(", ")),
        );
    }
    Ok(())
}

/// A change raises the revision, which would hide that the checkout has missed another one.
fn require_current_revision(context: &Context<'_>) -> Result<()> {
    let (known, revision) = (
        ssh_files::hosts(&context.private)?,
        rotation::revision(&context.private)?,
    );
    let hosts = context.stage.hosts().iter();
    let seeds = in_parallel(hosts.filter(|host| known.contains(&host.name)), |host| {
        upgrade::agent(context, host).probe().ok()?.seed
    });
    for seed in seeds.into_iter().flatten() {
        // `hive seed` may have written this change already.
        if List::of_seed(&seed).is_none_or(|list| list.operators() != context.stage.operators) {
            hive_upgrade::changes::check_revision(&seed, revision)?;
        }
    }
    Ok(())
}

/// Replaces what the `roster` lists as exposed.
fn rotate(context: &Context<'_>, roster: &Roster, mut request: keys::Request) -> Result<()> {
    let (private, stage) = (&context.private, context.stage);
    let mut names = roster.former_admins();
    if roster.may_be_shared() {
        names.push("anybody with an earlier copy of the stage directory");
    }
    let names = names.join(", ");
    output::say(&format!("rotating the keys that {names} could read"));
    (request.drbd, request.join_tokens) = (true, true);
    let mut rotate_all = || {
        // The first round may only finish a rotation whose new key is exposed too.
        for is_first in [true, false] {
            let exposure = roster.exposure(private, stage)?;
            (request.keys, request.secrets) = exposure
                .map(|exposure| (exposure.keys, exposure.secrets))
                .unwrap_or_default();
            // A host that misses its own rotation would have to be reinstalled.
            (request.keys)
                .retain(|key| !matches!(key, Key::Host(name) if request.without.contains(name)));
            if is_first || request.secrets || !request.keys.is_empty() {
                keys::replace_and_settle(context, &request)?;
            }
        }
        Result::<()>::Ok(())
    };
    let rotated = rotate_all();
    output::say(&format!(
        "hive cannot rotate these, which {names} may know or have changed:\n  {NOT_ROTATED}"
    ));
    rotated.map_err(|error| {
        error.hint(format!(
            "until `hive operators sync` succeeds, {names} can log in with the stage's old keys"
        ))
    })?;
    repository::update_kit(context);
    Ok(())
}

/// A warning if the loss of one key would leave nobody who can decrypt the stage's keys.
pub fn single_key(operators: &[Operator]) -> Option<String> {
    let admins = operators.iter().filter(|admin| admin.role == Role::Admin);
    let owners = admins.flat_map(|admin| {
        let keys = admin.keys.iter().filter(|key| can_decrypt(key));
        keys.map(|_| &admin.name)
    });
    let [name] = Vec::from_iter(owners)[..] else {
        return None;
    };
    Some(format!(
        "only one key, that of {name}, can decrypt the stage's keys; list a second administrator, or a spare key that is kept offline"
    ))
}

/// What keeps a host with a current seed from following the roster.
fn inspect(context: &Context<'_>, host: &Host, roster: &Roster) -> Vec<String> {
    let (agent, name) = (upgrade::agent(context, host), &host.name);
    let mut script = format!("{} 2>/dev/null || echo old", gate::SUPPORTED);
    for (key, owner) in roster.removed_keys().iter().chain(roster.demoted_keys()) {
        let files = "/etc/ssh/authorized_keys.d/* /home/*/.ssh/authorized_keys";
        if let Some(data) = key_data(key) {
            // A demoted key keeps the line with the forced command of its new role.
            script += &format!(
                "; for file in $(grep -HsF {data} {files} | grep -vF \"hived access serve\" | cut -d: -f1); do echo {owner} in $file; done"
            );
        }
    }
    let has_roles = context
        .stage
        .operators
        .iter()
        .any(|operator| operator.role < Role::Admin);
    let describe = |line: &str| {
        match line {
        "old" => has_roles.then(|| format!("{name} runs an image without roles, and refuses viewers and deployers; run `hive apply --upgrade`")),
        place => Some(format!("{name} still accepts a removed key of {place}; remove it there, or from `hive_users`")),
    }
    };
    match agent.script(&script).text() {
        Ok(output) => output.lines().filter_map(describe).collect(),
        Err(error) => vec![format!("{name} was not checked for removed keys: {error}")],
    }
}

/// For a plan: the rotation that the removal of an administrator still needs.
pub(crate) fn problem(context: &Context<'_>) -> Result<Option<String>> {
    let Some(roster) = Roster::load(&context.private)? else {
        return Ok(None);
    };
    let is_due = roster.loses_admin(context.stage)
        || !roster.former_admins().is_empty()
            && roster.exposure(&context.private, context.stage)?.is_some();
    Ok(is_due.then(|| "a former administrator knows keys that are in use; run `hive operators sync` while all hosts are up".into()))
}
