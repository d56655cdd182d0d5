//! The part of `setup-hosts` that revokes the keys on install media, in user data, and on replaced and removed machines.

use std::collections::BTreeSet;
use std::fs;

use hive_seeds::exposure;
use hive_seeds::rotation::{Key, Rotation};
use hive_site::Host;
use hive_upgrade::client::in_parallel;

use super::fleet::Fleet;
use super::{Request, swarm};
use crate::context_folder::{ContextFolder, write};
use crate::error::Result;
use crate::hosts::upgrade;
use crate::output;
use crate::site::phase_context::Context;

/// In a host's directory: the machine that has the host's keys.
const MACHINE_ID: &str = "machine_id";

/// Schedules new join tokens, and new keys for a later host of the same name.
pub fn note_removal(private: &ContextFolder, host: &str) -> Result<()> {
    let short_name = host.split('.').next().unwrap_or(host);
    write(
        &private.host(short_name).join(MACHINE_ID),
        0o644,
        b"removed",
    )?;
    swarm::schedule_join_tokens(private)
}

/// The hosts whose keys [`revoke`] replaces because install media or user data have them.
pub fn exposed<'a>(context: &Context<'a>) -> Result<Vec<&'a Host>> {
    match super::has_stand_ins(context) {
        true => Ok(Vec::new()),
        false => exposure::hosts(&context.private, context.stage),
    }
}

/// Gives new keys to hosts that were installed or reinstalled. Returns whether it did. All hosts must be up and have
/// current seeds.
pub fn revoke(context: &Context<'_>) -> Result<bool> {
    if super::has_stand_ins(context) {
        return Ok(false);
    }
    let private = &context.private;
    let hosts = context.stage.hosts().iter();
    let fleet = Fleet {
        context,
        hosts: hosts
            .map(|host| (host, upgrade::agent(context, host)))
            .collect(),
    };
    let states = in_parallel(&fleet.hosts, |(_, agent)| {
        agent.key_state().or_else(|_| agent.key_state())
    });
    let states = states.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
    let exposed = exposed(context)?;
    let (mut keys, mut records) = (BTreeSet::new(), Vec::new());
    for ((host, agent), state) in fleet.hosts.iter().zip(states) {
        let Some(state) = state else { continue };
        // The host missed the end of a rotation.
        if let Some(key) = state.signer.filter(|_| state.seed_keys.len() > 1)
            && Rotation::load(private, &Key::Seed)?.is_none()
        {
            agent
                .script(&format!("hived upgrade keep-seed-key {key}"))
                .output()?;
        }
        let path = private.host(host.short_name()).join(MACHINE_ID);
        if fs::read_to_string(&path).is_ok_and(|known| known != state.machine_id) {
            output::say(&format!(
                "{} was reinstalled; revoking the keys on its old disk",
                host.name
            ));
            keys.insert(Key::Host(host.short_name().to_owned()));
        }
        if exposed.iter().any(|other| other.name == host.name) {
            let key = Key::Host(host.short_name().to_owned());
            // If the rotation is interrupted, the next run continues it.
            if Rotation::load(private, &key)?.is_none() {
                exposure::note(private, host)?;
            }
            output::say(&format!(
                "{}: revoking the keys on its install media or in its user data",
                host.name
            ));
            keys.insert(key);
        }
        records.push((path, state.machine_id));
    }
    let rotates = !keys.is_empty();
    match rotates {
        true => super::rotate(
            context,
            &Request {
                keys,
                ..Request::default()
            },
        )?,
        false => swarm::rotate_join_tokens(&fleet)?,
    }
    for (path, machine_id) in records {
        write(&path, 0o644, machine_id.as_bytes())?;
    }
    Ok(rotates)
}

/// Forgets the machine of a host that is getting new keys, since only its next machine will have them.
pub(super) fn forget_machine(private: &ContextFolder, short_name: &str) -> Result<()> {
    let path = private.host(short_name).join(MACHINE_ID);
    if path.exists() {
        fs::remove_file(path)?;
    }
    Ok(())
}
