//! `hive operators sync`: makes the hosts and the committed keys follow `operators`.

use anyhow::anyhow;
use hive_access::gate;
use hive_access::operators::Role;
use hive_seeds::first_keys;
use hive_seeds::roster::Roster;
use hive_seeds::rotation::{Key, key_data};
use hive_site::Host;
use hive_upgrade::client::in_parallel;

use crate::error::{CommandError, Result, Usage};
use crate::phase_context::Context;
use crate::{keys, output, setup, upgrade};

/// What a former administrator may know, and hive cannot replace.
const NOT_ROTATED: &str = "\
  - the values of the services' secrets, and passwords that roles and lookups stored in the stage directory
  - the registry and Zabbix passwords, and the recovery secret of the off-site copy
  - the restic, storage, proxy, vault and cloud credentials, and a Secure Boot key
  - the swarm's CA: run `hive docker swarm ca --rotate`
  - the keys in install media and in the baked image: run `hive apply --upgrade`, and write the media again
  - open ssh sessions, and whatever root may have left on the hosts";

/// Delivers the operators' keys, and rotates what former administrators could decrypt.
/// `without` and `finish` are those of a [`keys::Request`].
pub fn sync(context: &Context<'_>, without: &[String], finish: bool) -> Result<()> {
    let (private, stage) = (&context.private, context.stage);
    let mut request = keys::Request {
        finish,
        ..keys::Request::default()
    };
    for name in without {
        let host = stage
            .host(name)
            .ok_or_else(|| Usage(format!("stage {} has no host `{name}`", stage.name)))?;
        request.without.insert(host.short_name().to_owned());
    }
    if first_keys::are_missing(private) {
        let error = anyhow!("this checkout has no keys of stage {}", stage.name);
        return Err(CommandError::from(error).hint(
            "run the command where the stage directory is; `hive apply` creates a new stage",
        ));
    }
    Roster::accept(private, stage)?;
    let Some(roster) = Roster::load(private)? else {
        let error = anyhow!("stage {} has no `operators`", stage.name);
        return Err(CommandError::from(error)
            .hint("list them in the stage's definition; see docs/guide/operate/teams.md"));
    };
    let (reached, missed) = setup::deliver_seeds(context)?;
    for host in missed {
        output::warn(&format!(
            "{} was not updated; when it returns, it drops removed keys by itself, and `hive operators sync` adds new ones",
            host.name
        ));
    }
    let problems = in_parallel(&reached, |host| inspect(context, host, &roster)).concat();
    if let Some(exposure) = roster.exposure(private, stage)? {
        let names = exposure.admins.join(", ");
        output::say(&format!("rotating the keys that {names} could decrypt"));
        (request.keys, request.secrets) = (exposure.keys, exposure.secrets);
        // A host that misses its own rotation would have to be reinstalled.
        request
            .keys
            .retain(|key| !matches!(key, Key::Host(name) if request.without.contains(name)));
        (request.drbd, request.join_tokens) = (true, true);
        let rotated = keys::rotate(context, &request);
        output::say(&format!(
            "hive cannot rotate these, which {names} may know or have changed:\n  {NOT_ROTATED}"
        ));
        rotated.map_err(|error| {
            error.hint(format!(
                "until `hive operators sync` succeeds, {names} can log in with the stage's old keys"
            ))
        })?;
    }
    match [problems, Vec::from_iter(problem(context)?)].concat() {
        problems if problems.is_empty() => Ok(()),
        problems => Err(anyhow!(problems.join("\n"))
            .context("the hosts do not follow `operators` completely")
            .into()),
    }
}

/// What keeps a host with a current seed from following the roster.
fn inspect(context: &Context<'_>, host: &Host, roster: &Roster) -> Vec<String> {
    let (agent, name) = (upgrade::agent(context, host), &host.name);
    let mut script = format!("{} 2>/dev/null || echo old", gate::SUPPORTED);
    for (key, owner) in roster.removed_keys() {
        let files = "/etc/ssh/authorized_keys.d/* /home/*/.ssh/authorized_keys";
        if let Some(data) = key_data(key) {
            script += &format!(
                "; for file in $(grep -lsF {data} {files}); do echo {owner} in $file; done"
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
        || roster.exposure(&context.private, context.stage)?.is_some();
    Ok(is_due.then(|| "a former administrator knows keys that are in use; run `hive operators sync` while all hosts are up".into()))
}
